{{- define "ringhold.name" -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "ringhold.labels" -}}
app.kubernetes.io/name: ringhold
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "ringhold.selector" -}}
app.kubernetes.io/name: ringhold
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "ringhold.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- /* Where a node is reached: its pod's name under the headless service. */ -}}
{{- define "ringhold.domain" -}}
{{ include "ringhold.name" . }}-node.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- /* The first three: they form the cluster, and whoever comes later joins through them. */ -}}
{{- define "ringhold.founders" -}}
{{- $name := include "ringhold.name" . -}}
{{- $domain := include "ringhold.domain" . -}}
{{- range $n := until 3 -}}
{{- if $n }},{{ end }}{{ $name }}-node-{{ $n }}.{{ $domain }}:7400
{{- end -}}
{{- end -}}

{{- /* The service's Redis port, or nothing if it is off. After `helm upgrade --reuse-values`, the `redis` values may be missing. */ -}}
{{- define "ringhold.redisPort" -}}
{{- with .Values.redis }}{{ if .enabled }}{{ .port | default 6379 }}{{ end }}{{ end -}}
{{- end -}}

{{- /* The default is not in values.yaml, because Helm would merge it into the user's labels. An empty selector would match all namespaces. */ -}}
{{- define "ringhold.monitoringLabels" -}}
{{- get .Values.networkPolicy "monitoring" | default (dict "kubernetes.io/metadata.name" "monitoring") | toYaml -}}
{{- end -}}

{{- define "ringhold.podSecurity" -}}
runAsNonRoot: true
runAsUser: 10001
runAsGroup: 10001
fsGroup: 10001
seccompProfile: {type: RuntimeDefault}
{{- end -}}

{{- define "ringhold.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end -}}

{{- /* The settings as JSON, without those for new clusters that `config` overrides. Nodes would warn that these have no effect. */ -}}
{{- define "ringhold.settings" -}}
{{- $settings := .Values.settings }}
{{- with .Values.config }}
{{- $prunes := $.Values.configPrune }}
{{- $backend := get (get . "cluster" | default dict) "default_backend" | default (ternary "memory" "" (not (not $prunes))) }}
{{- if and $backend (ne $backend (get $settings "CACHE_BACKEND")) }}
{{- $settings = omit $settings "CACHE_BACKEND" }}
{{- end }}
{{- $fields := . }}
{{- range list "namespaces" "default" "backends" (get $settings "CACHE_BACKEND" | default "memory") }}
{{- $fields = get $fields . | default dict }}
{{- end }}
{{- range list "strategy" "max_memory" "max_items" "default_ttl" "cleanup_interval" "compression_enabled" "encryption_enabled" }}
{{- if or $prunes (hasKey $fields .) }}
{{- $settings = omit $settings (printf "CACHE_%s" (upper .)) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $settings }}
{{- end -}}

{{- define "ringhold.envFrom" -}}
- configMapRef: {name: {{ include "ringhold.name" . }}}
{{- if .Values.existingSecret }}
- secretRef: {name: {{ .Values.existingSecret }}}
{{- end }}
{{- end -}}

{{- /* One pod a machine while there are enough, and spread over zones. */ -}}
{{- define "ringhold.spread" -}}
affinity:
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "ringhold.selector" .root | nindent 14 }}
              app.kubernetes.io/component: {{ .component }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "ringhold.selector" .root | nindent 8 }}
        app.kubernetes.io/component: {{ .component }}
{{- end -}}

{{- /* The certificate by which a pod is known to the others; the argument is the name of its secret. */ -}}
{{- define "ringhold.internalTlsEnv" -}}
- {name: RINGHOLD_INTERNAL_CERT_FILE, value: /etc/ringhold/internal/tls.crt}
- {name: RINGHOLD_INTERNAL_KEY_FILE, value: /etc/ringhold/internal/tls.key}
- {name: RINGHOLD_INTERNAL_CA_FILE, value: /etc/ringhold/internal/ca.crt}
{{- end -}}

{{- define "ringhold.internalTlsVolume" -}}
volumes:
  - name: internal-tls
    secret: {secretName: {{ . }}, defaultMode: 0440}
{{- end -}}

{{- /* The pod of a job that runs one `ringhold` command. The arguments are `root`, `component`, `args` and optionally `claim` or `configMap`. */ -}}
{{- define "ringhold.commandPod" -}}
metadata:
  labels:
    {{- include "ringhold.labels" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext:
    {{- include "ringhold.podSecurity" .root | nindent 4 }}
    fsGroupChangePolicy: OnRootMismatch
  {{- with .root.Values.imagePullSecrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: {{ .component }}
      image: {{ include "ringhold.image" .root }}
      imagePullPolicy: {{ .root.Values.image.pullPolicy }}
      args: {{ toJson .args }}
      env:
        - name: RINGHOLD_URL
          value: http://{{ include "ringhold.name" .root }}:{{ .root.Values.service.port }}
      {{- with .root.Values.existingSecret }}
      envFrom:
        - secretRef: {name: {{ . }}}
      {{- end }}
      securityContext:
        {{- include "ringhold.containerSecurity" .root | nindent 8 }}
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {memory: 128Mi}
  {{- with get . "claim" }}
      volumeMounts:
        - {name: claim, mountPath: /claim}
  volumes:
    - name: claim
      persistentVolumeClaim: {claimName: {{ . }}}
  {{- end }}
  {{- with get . "configMap" }}
      volumeMounts:
        - {name: config, mountPath: /config, readOnly: true}
  volumes:
    - name: config
      configMap: {name: {{ . }}}
  {{- end }}
{{- end -}}

{{/* The zone of a node or router, as an entry of its environment. */}}
{{- define "ringhold.zoneEnv" -}}
{{- if .Values.node.zone }}
- name: RINGHOLD_ZONE
  value: {{ .Values.node.zone | quote }}
{{- else if get .Values.node "zoneFromMachine" }}
{{- if semverCompare "<1.33.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "node.zoneFromMachine needs Kubernetes 1.35, or 1.33 with the feature gate PodTopologyLabelsAdmission" }}
{{- end }}
- name: RINGHOLD_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}
{{- end }}
