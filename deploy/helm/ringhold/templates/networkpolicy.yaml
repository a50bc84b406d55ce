{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ringhold.name" . }}-node
  {{- include "ringhold.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ringhold.selector" . | nindent 6 }}
      app.kubernetes.io/component: node
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "ringhold.selector" . | nindent 14 }}
      # `ringhold doctor` asks the nodes on 7480.
      ports: [{port: 7400}, {port: 7480}]
    - from:
        - namespaceSelector:
            matchLabels:
              {{- include "ringhold.monitoringLabels" . | nindent 14 }}
      ports: [{port: 7480}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ringhold.name" . }}-router
  {{- include "ringhold.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "ringhold.selector" . | nindent 6 }}
      app.kubernetes.io/component: router
  policyTypes: [Ingress]
  ingress:
    {{- if .Values.networkPolicy.clients }}
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              {{- toYaml .Values.networkPolicy.clients | nindent 14 }}
        - podSelector:
            matchLabels:
              {{- include "ringhold.selector" . | nindent 14 }}
        - namespaceSelector:
            matchLabels:
              {{- include "ringhold.monitoringLabels" . | nindent 14 }}
      ports: [{port: 8000}]
    {{- else if include "ringhold.mayAuthenticate" . }}
    - ports: [{port: 8000}]
    {{- else }}
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              {{- include "ringhold.monitoringLabels" . | nindent 14 }}
      ports: [{port: 8000}]
    {{- end }}
    {{- if include "ringhold.redisPort" . }}
    - ports: [{port: 6379}]
      {{- with .Values.networkPolicy.clients }}
      from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              {{- toYaml . | nindent 14 }}
      {{- else }}
      {{- if not (include "ringhold.mayAuthenticate" .) }}
      from: [{podSelector: {}}]
      {{- end }}
      {{- end }}
    {{- end }}
{{- end }}
