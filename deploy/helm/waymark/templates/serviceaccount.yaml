{{- with (.Values.serviceAccount).annotations }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "waymark.serviceAccount" $ | quote }}
  labels:
    {{- include "waymark.labels" $ | nindent 4 }}
  annotations:
    {{- toYaml . | nindent 4 }}
{{- end }}
