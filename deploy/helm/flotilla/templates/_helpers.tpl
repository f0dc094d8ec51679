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

{{/* Prints "true" if the pods share a volume. Values from 0.4.0 lack files.enabled, and their homes must stay mounted. */}}
{{- define "flotilla.hasShare" -}}
{{- if ne (toString .Values.files.enabled) "false" }}true{{ end }}
{{- end }}

{{/* The seconds for which a stopping pod goes on serving. `default` would take 0 for an absent value. */}}
{{- define "flotilla.preStopSeconds" -}}
{{- if kindIs "invalid" .Values.preStopSeconds }}5{{ else }}{{ int .Values.preStopSeconds }}{{ end }}
{{- end }}

{{/* The address of the listeners for admins, probes and peers. On [::] they take IPv4 too. */}}
{{- define "flotilla.anyAddress" -}}
{{- if .Values.ipv6 }}[::]{{ else }}0.0.0.0{{ end }}
{{- end }}

{{/* The addresses of the listeners for partners, separated by a space. These listeners take one kind each. */}}
{{- define "flotilla.partnerAddresses" -}}
0.0.0.0{{ if .Values.ipv6 }} [::]{{ end }}
{{- end }}
