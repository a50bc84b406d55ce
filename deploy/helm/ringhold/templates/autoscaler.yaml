{{- if dig "autoscaling" "enabled" false .Values.router }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ include "ringhold.name" . }}-router
  labels:
    {{- include "ringhold.labels" . | nindent 4 }}
    app.kubernetes.io/component: router
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "ringhold.name" . }}-router}
  minReplicas: {{ .Values.router.replicas }}
  maxReplicas: {{ dig "autoscaling" "maxReplicas" 10 .Values.router }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: Utilization, averageUtilization: {{ dig "autoscaling" "targetCpuUtilization" 70 .Values.router }}}
{{- end }}
