apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ringhold.name" . }}
  labels:
    {{- include "ringhold.labels" . | nindent 4 }}
data:
  {{- range $name, $value := include "ringhold.settings" . | fromJson }}
  {{ $name }}: {{ $value | quote }}
  {{- end }}
