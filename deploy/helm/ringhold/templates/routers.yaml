apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringhold.name" . }}
  {{- include "ringhold.metadata" (dict "root" . "component" "router" "labels" .Values.service.labels "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  {{- with get .Values.service "trafficDistribution" }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector:
    {{- include "ringhold.selector" . | nindent 4 }}
    app.kubernetes.io/component: router
  ports:
    - {name: http, port: {{ .Values.service.port }}, targetPort: http}
    {{- with include "ringhold.redisPort" . }}
    - {name: redis, port: {{ . }}, targetPort: redis}
    {{- end }}
---
{{- $isAutoscaled := dig "autoscaling" "enabled" false .Values.router }}
{{- $kept := "" }}
{{- if $isAutoscaled }}
{{- $kept = include "ringhold.keptRouters" . }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "ringhold.name" . }}-router
  {{- include "ringhold.metadata" (dict "root" . "component" "router" "annotations" (ternary dict (dict "ringhold/keeps-replicas" "true") (empty $kept))) | nindent 2 }}
spec:
  {{- if not $isAutoscaled }}
  replicas: {{ .Values.router.replicas }}
  {{- else if $kept }}
  replicas: {{ $kept }}
  {{- end }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      {{- include "ringhold.selector" . | nindent 6 }}
      app.kubernetes.io/component: router
  template:
    metadata:
      {{- $checksum := dict "checksum/settings" (include "ringhold.settings" . | sha256sum) }}
      {{- include "ringhold.podMetadata" (dict "root" . "component" "router" "values" .Values.router "annotations" $checksum) | nindent 6 }}
    spec:
      # The delay, and then the requests under way.
      terminationGracePeriodSeconds: {{ add .Values.router.shutdownDelaySeconds 15 }}
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        {{- include "ringhold.podSecurity" . | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "ringhold.spread" (dict "root" . "component" "router") | nindent 6 }}
      {{- $tls := include "ringhold.internalTls" (dict "root" . "component" "router") | fromYaml }}
      {{- /* Images before 0.6.0 have no port for probes, and neither may one whose tag is no version that this chart knows. */}}
      {{- $version := regexFind "^v?[0-9]+[.][0-9]+[.][0-9]+" (toString (.Values.image.tag | default .Chart.AppVersion)) }}
      {{- $known := printf ">=0.6.0, <=%s.x" (regexFind "^[0-9]+[.][0-9]+" .Chart.AppVersion) }}
      {{- $probePort := ternary "probes" "http" (semverCompare $known ($version | default "0.0.0")) }}
      containers:
        - name: router
          image: {{ include "ringhold.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [router]
          envFrom:
            {{- include "ringhold.envFrom" . | nindent 12 }}
          env:
            - name: RINGHOLD_NODES
              value: {{ include "ringhold.founders" . }}
            - name: RINGHOLD_SHUTDOWN_DELAY_MS
              value: {{ mul .Values.router.shutdownDelaySeconds 1000 | quote }}
            {{- if eq $probePort "probes" }}
            - {name: RINGHOLD_PROBE_PORT, value: "8001"}
            {{- end }}
            {{- if include "ringhold.redisPort" . }}
            - {name: RINGHOLD_REDIS_PORT, value: "6379"}
            {{- end }}
            {{- with include "ringhold.zoneEnv" . }}
            {{- . | trim | nindent 12 }}
            {{- end }}
            {{- with $tls.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: http, containerPort: 8000}
            {{- if eq $probePort "probes" }}
            - {name: probes, containerPort: 8001}
            {{- end }}
            {{- if include "ringhold.redisPort" . }}
            - {name: redis, containerPort: 6379}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: {{ $probePort }}}
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: {{ $probePort }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: {{ $probePort }}}
            periodSeconds: 2
            timeoutSeconds: 2
            # All routers say no while the cluster elects a leader, and reads go on meanwhile. A pod that is to stop leaves the service anyway.
            failureThreshold: 5
          securityContext:
            {{- include "ringhold.containerSecurity" . | nindent 12 }}
          resources:
            {{- toYaml .Values.router.resources | nindent 12 }}
          {{- with concat ($tls.mounts | default list) (.Values.router.extraVolumeMounts | default list) }}
          volumeMounts:
            {{- toYaml . | nindent 12 }}
          {{- end }}
      {{- with concat ($tls.volumes | default list) (.Values.router.extraVolumes | default list) }}
      volumes:
        {{- toYaml . | nindent 8 }}
      {{- end }}
