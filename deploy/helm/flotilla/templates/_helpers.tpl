{{- define "flotilla.name" -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" }}-flotilla
{{- end }}

{{/* The pods' service account, or nothing for the default one. An older release's values lack serviceAccount. */}}
{{- define "flotilla.serviceAccountName" -}}
{{- if (.Values.serviceAccount).name }}
{{- .Values.serviceAccount.name }}
{{- else if (.Values.serviceAccount).create }}
{{- include "flotilla.name" . }}
{{- end }}
{{- end }}

{{- define "flotilla.selector" -}}
app.kubernetes.io/name: flotilla
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "flotilla.labels" -}}
{{ include "flotilla.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}
