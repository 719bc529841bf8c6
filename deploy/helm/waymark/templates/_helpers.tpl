{{- define "waymark.labels" -}}
app.kubernetes.io/name: waymark
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* A value as its user wrote it. Helm reads numbers as floats, and would print 1073741824 as 1.073741824e+09. */}}
{{- define "waymark.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- define "waymark.image" -}}
{{ .Values.image.repository }}:{{ include "waymark.text" (.Values.image.tag | default .Chart.AppVersion) }}
{{- end }}

{{- /* Selects the other nodes of this cluster on a pod's machine. */}}
{{- define "waymark.sameMachine" -}}
topologyKey: kubernetes.io/hostname
labelSelector:
  matchLabels:
    {{- include "waymark.labels" . | nindent 4 }}
{{- end }}

{{- /* The name of the nodes' service account, unless they have the default one. */}}
{{- define "waymark.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .annotations }}{{ $.Release.Name }}{{ end }}{{ end }}
{{- end }}
