{{- if .Values.config }}
{{- $name := printf "%s-config" (include "ringhold.name" .) }}
{{- $args := list "config" "apply" "/config/ringhold.yaml" "--wait" "15m" "--message" (printf "Helm release %s" .Release.Name) }}
{{- if .Values.configPrune }}
{{- $args = append $args "--prune" }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels:
    {{- include "ringhold.labels" . | nindent 4 }}
data:
  ringhold.yaml: |
    {{- toYaml .Values.config | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels:
    {{- include "ringhold.labels" . | nindent 4 }}
    app.kubernetes.io/component: config
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    # A failed job stays, because its log has the reason.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    {{- include "ringhold.commandPod" (dict "root" . "component" "config" "args" $args "configMap" $name) | nindent 4 }}
{{- end }}
