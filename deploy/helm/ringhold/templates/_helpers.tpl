{{- /* After `helm upgrade --reuse-values`, every value that the first release of the chart did not have may be missing. */ -}}

{{- /* The name of the Service, with which the names of all other objects begin. The longest suffix leaves room for 40 characters. */ -}}
{{- define "ringhold.name" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride -}}
{{- else if .Values.nameOverride -}}
{{- $name := printf "%s-%s" .Release.Name .Values.nameOverride -}}
{{- if gt (len $name) 40 -}}
{{- fail (printf "the name %s is longer than 40 characters; shorten nameOverride, or set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- else -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "ringhold.labels" -}}
{{ include "ringhold.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- /* Selectors and claim templates cannot be changed, so these labels must stay the same for the life of a release. */ -}}
{{- define "ringhold.selector" -}}
app.kubernetes.io/name: {{ with .Values.nameOverride }}{{ quote . }}{{ else }}ringhold{{ end }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- /* The labels and annotations of an object. The arguments are `root` and optionally `component`, `labels` and `annotations`. */ -}}
{{- define "ringhold.metadata" -}}
{{- $annotations := mergeOverwrite dict (.root.Values.commonAnnotations | default dict) (.annotations | default dict) -}}
{{- include "ringhold.labelsAndAnnotations" (set (omit . "annotations") "annotations" $annotations) -}}
{{- end -}}

{{- /* The same for a pod, which gets no commonAnnotations. The arguments are `root`, `component`, `values` and optionally `annotations`. */ -}}
{{- define "ringhold.podMetadata" -}}
{{- $annotations := mergeOverwrite dict (.values.podAnnotations | default dict) (.annotations | default dict) -}}
{{- include "ringhold.labelsAndAnnotations" (dict "root" .root "component" .component "labels" .values.podLabels "annotations" $annotations) -}}
{{- end -}}

{{- define "ringhold.labelsAndAnnotations" -}}
labels:
  {{- include "ringhold.labels" .root | nindent 2 }}
  {{- with .component }}
  app.kubernetes.io/component: {{ . }}
  {{- end }}
  {{- with mergeOverwrite dict (.root.Values.commonLabels | default dict) (.labels | default dict) }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with .annotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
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

{{- /*
The security context of all pods. The ids are those of the image, unless podSecurityContext changes or unsets them.

OpenShift assigns ids itself, and refuses others. A release whose pods it has admitted with the image's ids keeps them, because they own its files.
*/ -}}
{{- define "ringhold.podSecurity" -}}
{{- $ids := dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 }}
{{- if .Capabilities.APIVersions.Has "security.openshift.io/v1" }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-node" (include "ringhold.name" .)) }}
{{- /* The StatefulSet is missing while its volumes are grown. */}}
{{- $running = $running | default (lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-router" (include "ringhold.name" .))) }}
{{- $isRefused := and (dig "spec" "replicas" 0 $running) (not (dig "status" "replicas" 0 $running)) }}
{{- if or $isRefused (ne (dig "spec" "template" "spec" "securityContext" "runAsUser" 0 $running | int) 10001) }}
{{- $ids = dict }}
{{- end }}
{{- end }}
{{- range $field, $id := .Values.podSecurityContext }}
{{- $_ := set $ids $field $id }}
{{- end -}}
runAsNonRoot: true
{{- range $field := list "runAsUser" "runAsGroup" "fsGroup" }}
{{- if and (hasKey $ids $field) (not (kindIs "invalid" (index $ids $field))) }}
{{ $field }}: {{ index $ids $field | int64 }}
{{- end }}
{{- end }}
seccompProfile: {type: RuntimeDefault}
{{- end -}}

{{- define "ringhold.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end -}}

{{- /* The settings as JSON, without the cache settings that `config` overrides. Nodes would warn that these have no effect. */ -}}
{{- define "ringhold.settings" -}}
{{- $settings := .Values.settings }}
{{- /* Images before 0.7.0 know only the usual names of the limits, and read those only for a new cluster. */}}
{{- if regexMatch "^v?0[.][0-6][.][0-9]" (toString .Values.image.tag) }}
{{- range $limit := list "MAX_MEMORY" "MAX_ITEMS" }}
{{- $initial := printf "RINGHOLD_INITIAL_%s" $limit }}
{{- with get $settings $initial }}
{{- $settings = merge (omit $settings $initial) (dict (printf "CACHE_%s" $limit) .) }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.config }}
{{- $prunes := $.Values.configPrune }}
{{- $backend := get (get . "cluster" | default dict) "default_backend" | default (ternary "memory" "" (not (not $prunes))) }}
{{- if and $backend (ne $backend (get $settings "CACHE_BACKEND")) }}
{{- $settings = omit $settings "CACHE_BACKEND" }}
{{- end }}
{{- $namespace := get (get . "namespaces" | default dict) "default" | default dict }}
{{- $fields := $namespace }}
{{- range list "backends" (get $settings "CACHE_BACKEND" | default "memory") }}
{{- $fields = get $fields . | default dict }}
{{- end }}
{{- range list "strategy" "max_memory" "max_items" "default_ttl" "cleanup_interval" "compression_enabled" "encryption_enabled" }}
{{- if or $prunes (hasKey $fields .) (hasKey $namespace .) }}
{{- $settings = omit $settings (printf "CACHE_%s" (upper .)) (printf "RINGHOLD_INITIAL_%s" (upper .)) }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $settings }}
{{- end -}}

{{- /* Not empty if the settings turn authentication on, or if existingSecret may do so. */ -}}
{{- define "ringhold.mayAuthenticate" -}}
{{- $switch := get (.Values.settings | default dict) "CACHE_AUTH_ENABLED" | toString | lower }}
{{- if or .Values.existingSecret (has $switch (list "true" "1" "yes" "on")) }}true{{ end }}
{{- end -}}

{{- define "ringhold.envFrom" -}}
- configMapRef: {name: {{ include "ringhold.name" . }}}
{{- if .Values.existingSecret }}
- secretRef: {name: {{ .Values.existingSecret }}}
{{- end }}
{{- end -}}

{{- /* Where a pod may run. The argument is the values `node`, `router` or `jobs`. */ -}}
{{- define "ringhold.scheduling" -}}
{{- range $field := list "affinity" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $ $field }}
{{ toYaml (dict $field .) }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* The same for nodes and routers, which also prefer or require one pod a machine and spread over zones. The arguments are `root` and `component`. */ -}}
{{- define "ringhold.spread" -}}
{{- $values := get .root.Values .component -}}
{{- $affinity := $values.affinity | default dict | deepCopy -}}
{{- if get $values "requireSeparateMachines" -}}
{{- $labels := set (include "ringhold.selector" .root | fromYaml) "app.kubernetes.io/component" .component -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) -}}
{{- $rules := $affinity.podAntiAffinity | default dict -}}
{{- $required := append ($rules.requiredDuringSchedulingIgnoredDuringExecution | default list) $term -}}
{{- $_ := set $affinity "podAntiAffinity" (set $rules "requiredDuringSchedulingIgnoredDuringExecution" $required) -}}
{{- end -}}
affinity:
  {{- with $affinity }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  {{- if not (hasKey $affinity "podAntiAffinity") }}
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels:
              {{- include "ringhold.selector" .root | nindent 14 }}
              app.kubernetes.io/component: {{ .component }}
  {{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- include "ringhold.selector" .root | nindent 8 }}
        app.kubernetes.io/component: {{ .component }}
{{- include "ringhold.scheduling" (omit $values "affinity") }}
{{- end -}}

{{- /* What secures the internal traffic of a node or router, as YAML with the lists `env`, `volumes` and `mounts`. The arguments are `root`
and `component`. */ -}}
{{- define "ringhold.internalTls" -}}
{{- $tls := .root.Values.internalTls }}
{{- $certificate := get $tls (printf "%sSecret" .component) }}
{{- $bundle := $tls.trustBundle | default dict }}
{{- $hasBundle := or $bundle.configMap $bundle.secret }}
{{- if $tls.clusterSecret }}
env:
  - {name: RINGHOLD_CLUSTER_SECRET_FILE, value: /etc/ringhold/cluster/secret}
mounts:
  - {name: cluster-secret, mountPath: /etc/ringhold/cluster, readOnly: true}
volumes:
  - name: cluster-secret
    secret:
      secretName: {{ quote $tls.clusterSecret }}
      defaultMode: 0440
      items: [{key: {{ $tls.clusterSecretKey | default "RINGHOLD_CLUSTER_SECRET" | quote }}, path: secret}]
{{- else if $certificate }}
env:
  - {name: RINGHOLD_INTERNAL_CERT_FILE, value: /etc/ringhold/internal/tls.crt}
  - {name: RINGHOLD_INTERNAL_KEY_FILE, value: /etc/ringhold/internal/tls.key}
  - {name: RINGHOLD_INTERNAL_CA_FILE, value: /etc/ringhold/{{ if $hasBundle }}trust{{ else }}internal{{ end }}/ca.crt}
mounts:
  - {name: internal-tls, mountPath: /etc/ringhold/internal, readOnly: true}
  {{- if $hasBundle }}
  - {name: trust-bundle, mountPath: /etc/ringhold/trust, readOnly: true}
  {{- end }}
volumes:
  - name: internal-tls
    secret: {secretName: {{ $certificate }}, defaultMode: 0440}
  {{- if $hasBundle }}
  - name: trust-bundle
    {{- if $bundle.configMap }}
    configMap:
      name: {{ quote $bundle.configMap }}
    {{- else }}
    secret:
      secretName: {{ quote $bundle.secret }}
    {{- end }}
      items: [{key: {{ $bundle.key | default "ca.crt" | quote }}, path: ca.crt}]
  {{- end }}
{{- end }}
{{- end -}}

{{- /* The pod of a job that runs one `ringhold` command. The arguments are `root`, `component`, `args` and optionally `claim` or `configMap`. */ -}}
{{- define "ringhold.commandPod" -}}
{{- $jobs := .root.Values.jobs | default dict }}
{{- $mounts := $jobs.extraVolumeMounts | default list }}
{{- $volumes := $jobs.extraVolumes | default list }}
{{- with .claim }}
{{- $mounts = prepend $mounts (dict "name" "claim" "mountPath" "/claim") }}
{{- $volumes = prepend $volumes (dict "name" "claim" "persistentVolumeClaim" (dict "claimName" .)) }}
{{- end }}
{{- with .configMap }}
{{- $mounts = prepend $mounts (dict "name" "config" "mountPath" "/config" "readOnly" true) }}
{{- $volumes = prepend $volumes (dict "name" "config" "configMap" (dict "name" .)) }}
{{- end -}}
metadata:
  {{- include "ringhold.podMetadata" (dict "root" .root "component" .component "values" $jobs) | nindent 2 }}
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
  {{- with include "ringhold.scheduling" $jobs }}
  {{- . | trim | nindent 2 }}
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
      {{- with $mounts }}
      volumeMounts:
        {{- toYaml . | nindent 8 }}
      {{- end }}
  {{- with $volumes }}
  volumes:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end -}}

{{- /*
The number of routers that the Deployment must state although the autoscaler is on, or nothing.

Removing `replicas` from a Deployment resets it to one pod. So a release that has stated the number goes on stating the present one. With
server-side apply that ends once the autoscaler owns the field, because a rollback would otherwise conflict with it. With client-side apply
it never ends, and the annotation ringhold/keeps-replicas tells the next upgrade so.
*/ -}}
{{- define "ringhold.keptRouters" -}}
{{- $name := printf "%s-router" (include "ringhold.name" .) }}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace $name }}
{{- $isFirst := not (lookup "autoscaling/v2" "HorizontalPodAutoscaler" $.Release.Namespace $name) }}
{{- $isStated := or $isFirst (dig "annotations" "ringhold/keeps-replicas" "" .metadata) }}
{{- range .metadata.managedFields }}
{{- $fields := dig "fieldsV1" "f:spec" dict . }}
{{- if and (eq .operation "Apply") (hasKey $fields "f:selector") }}
{{- $isStated = hasKey $fields "f:replicas" }}
{{- end }}
{{- end }}
{{- if $isStated }}{{ .spec.replicas }}{{ end }}
{{- end }}
{{- end -}}

{{- /* A size such as 1Gi in KiB, or nothing if it has another form. The API server rewrites 1024Mi as 1Gi. */ -}}
{{- define "ringhold.kibibytes" -}}
{{- if regexMatch "^[0-9]+[KMGT]i$" . -}}
{{- mul (regexFind "^[0-9]+" . | atoi) (get (dict "Ki" 1 "Mi" 1024 "Gi" 1048576 "Ti" 1073741824) (regexFind "[KMGT]i" .)) -}}
{{- end -}}
{{- end -}}

{{/* The zone of a node or router, as an entry of its environment. */}}
{{- define "ringhold.zoneEnv" -}}
{{- if .Values.node.zone }}
- name: RINGHOLD_ZONE
  value: {{ .Values.node.zone | quote }}
{{- else if get .Values.node "zoneFromMachine" }}
{{- /* Kubernetes 1.33 only gets a warning in NOTES.txt, because releases with this value run on it and must stay upgradable. */}}
{{- if semverCompare "<1.33.0-0" .Capabilities.KubeVersion.Version }}
{{- fail "node.zoneFromMachine needs Kubernetes 1.35, or 1.34 with the feature gate PodTopologyLabelsAdmission" }}
{{- end }}
- name: RINGHOLD_ZONE
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
{{- end }}
{{- end }}
