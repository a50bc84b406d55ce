{{- /* Refuses values that cannot work, before Helm runs a hook or changes an object. This file renders nothing. */}}

{{- /* A label of the user's would replace the chart's own, and selectors would no longer find their pods. */}}
{{- $added := dict "commonLabels" .Values.commonLabels "service.labels" .Values.service.labels }}
{{- range list "node" "router" "jobs" }}
{{- $_ := set $added (printf "%s.podLabels" .) (get $.Values . | default dict).podLabels }}
{{- end }}
{{- range $value, $labels := $added }}
{{- range list "name" "instance" "component" "version" "managed-by" }}
{{- if hasKey ($labels | default dict) (printf "app.kubernetes.io/%s" .) }}
{{- fail (printf "%s has the label app.kubernetes.io/%s, which the chart sets itself; remove it" $value .) }}
{{- end }}
{{- end }}
{{- end }}

{{- $tls := .Values.internalTls }}
{{- $bundle := $tls.trustBundle | default dict }}
{{- if hasPrefix "rhs_" ($tls.clusterSecret | default "") }}
{{- fail "internalTls.clusterSecret has the secret itself; put that into a Kubernetes Secret, and give the name of that Secret" }}
{{- end }}
{{- if and $tls.clusterSecret (or $tls.nodeSecret $tls.routerSecret) }}
{{- fail "internalTls has both a cluster secret and certificates; unset either clusterSecret, or nodeSecret and routerSecret" }}
{{- end }}
{{- if and $bundle.configMap $bundle.secret }}
{{- fail "internalTls.trustBundle names both a configMap and a secret; unset one of them" }}
{{- end }}
{{- if and (or $bundle.configMap $bundle.secret) (not (and $tls.nodeSecret $tls.routerSecret)) }}
{{- fail "internalTls.trustBundle works only with certificates; set nodeSecret and routerSecret, or unset it" }}
{{- end }}

{{- /* Under another name, the nodes would get new volumes, and Helm would delete the old nodes. A parent chart can hold several copies of
this chart, which differ in the annotation. */}}
{{- $name := printf "%s-node" (include "ringhold.name" .) }}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if and .Release.IsUpgrade (not $nodes) }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $labels := .metadata.labels | default dict }}
{{- $chart := dig "annotations" "ringhold/chart" (get $labels "app.kubernetes.io/name") .metadata }}
{{- $isOfRelease := eq (get $labels "app.kubernetes.io/instance") $.Release.Name }}
{{- if and $isOfRelease (eq $chart $.Chart.Name) (eq (get $labels "app.kubernetes.io/component") "node") }}
{{- fail (printf "this upgrade would replace the StatefulSet %s by the empty cluster %s; restore nameOverride and fullnameOverride, or install a new release and restore a backup into it" .metadata.name $name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $label := dig "spec" "selector" "matchLabels" "app.kubernetes.io/name" "" $nodes }}
{{- if and $label (ne $label (.Values.nameOverride | default "ringhold")) }}
{{- fail (printf "the StatefulSet %s selects its pods by the name %s, which cannot be changed; restore nameOverride" $name $label) }}
{{- end }}

{{- /* The API server would refuse another claim template, but only after the scale-in hook and the changes to the other objects. */}}
{{- range dig "spec" "volumeClaimTemplates" list $nodes }}
{{- if eq .metadata.name "data" }}
{{- $storage := $.Values.node.storage }}
{{- $size := toString .spec.resources.requests.storage }}
{{- $kibibytes := include "ringhold.kibibytes" $size }}
{{- if and $kibibytes (ne $kibibytes (include "ringhold.kibibytes" $storage.size)) }}
{{- fail (printf "node.storage.size is %s, but the StatefulSet %s has %s, which Kubernetes cannot change in place; set it to %s again, or expand the volume claims, run `kubectl -n %s delete statefulset %s --cascade=orphan` and repeat the upgrade (docs/operate/kubernetes.md, \"Growing the storage\")" $storage.size $name $size $size $.Release.Namespace $name) }}
{{- end }}
{{- $class := .spec.storageClassName | default "" }}
{{- if ne $class ($storage.className | default "") }}
{{- fail (printf "node.storage.className differs from the class %q of the StatefulSet %s, which Kubernetes cannot change; set it to %q again, or install a new release and restore a backup into it" $class $name $class) }}
{{- end }}
{{- end }}
{{- end }}
