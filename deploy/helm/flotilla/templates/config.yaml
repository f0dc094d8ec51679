{{- /* `helm template` shows no notes, so the warnings stand here too. */}}
{{- range include "flotilla.checks" . | splitList "\n" | compact }}
# {{ . }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flotilla.name" . }}-config
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
data:
  maintenance: {{ .Values.maintenance | default false | quote }}
  # The members read this at each join, so that more pods can join without a restart.
  names: |
    {{- range until (int .Values.replicas) }}
    {{ include "flotilla.name" $ }}-{{ . }}
    {{- end }}
  {{- include "flotilla.config" . }}

{{- /* The files whose change restarts the pods. */}}
{{- define "flotilla.config" }}
  {{- $any := include "flotilla.anyAddress" . }}
  {{- $addresses := include "flotilla.partnerAddresses" . | splitList " " }}
  flotilla.toml: |
    [node]
    data = "/var/lib/flotilla/node"

    [peers]
    listen = "{{ $any }}:8082"

    [sftp]
    listen = [
      {{- range $addresses }}
      {{- /* YAML reads an unquoted off as false. */}}
      { address = "{{ . }}:2022", proxy_protocol = {{ $.Values.sftp.proxyProtocol | toString | replace "false" "off" | quote }} },
      {{- end }}
    ]
    trusted_proxies = {{ .Values.sftp.trustedProxies | toJson }}
    {{- if (.Values.ftp).enabled }}
    {{- include "flotilla.ftp.config" . | nindent 4 }}
    {{- end }}
    {{- if (.Values.portal).enabled }}

    [portal]
    listen = [
      {{- range $addresses }}
      { address = "{{ . }}:8443", proxy_protocol = {{ $.Values.portal.proxyProtocol | quote }} },
      {{- end }}
    ]
    tls = { certificate_file = "/etc/flotilla-portal-tls/tls.crt", key_file = "/etc/flotilla-portal-tls/tls.key" }
    public_url = {{ .Values.portal.publicUrl | quote }}
    {{- with .Values.portal.title }}
    title = {{ toJson . }}
    {{- end }}
    {{- if .Values.portal.logoConfigMap }}
    logo_file = "/etc/flotilla-portal-logo/logo"
    {{- end }}
    {{- with .Values.portal.accentColor }}
    accent_color = {{ toJson . }}
    {{- end }}
    {{- with .Values.portal.contact }}
    contact = {{ toJson . }}
    {{- end }}
    {{- if .Values.portal.httpProxies }}
    trusted_proxies = {{ .Values.portal.httpProxies | toJson }}
    proxy_header = "x-forwarded-for"
    {{- end }}
    {{- end }}

    [admin]
    listen = "{{ $any }}:8080"
    {{- if eq (toString .Values.admin.console) "false" }}
    console = false
    {{- end }}
    {{- if .Values.admin.trustedProxies }}
    trusted_proxies = {{ .Values.admin.trustedProxies | toJson }}
    proxy_header = {{ .Values.admin.proxyHeader | default "proxy-protocol" | quote }}
    {{- end }}
    [admin.tls]
    {{- if .Values.admin.tlsSecret }}
    certificate_file = "/etc/flotilla-tls/tls.crt"
    key_file = "/etc/flotilla-tls/tls.key"
    {{- else }}
    names = {{ include "flotilla.service.adminNames" . }}
    {{- end }}

    [health]
    listen = "{{ $any }}:8081"
    {{- if include "flotilla.hasShare" . }}

    [[storage]]
    name = "files"
    path = "/srv/flotilla"
    {{- end }}
  # The node merges this file over the one above. A list replaces a list, so the storage stands here again.
  extra.toml: |
    {{- if include "flotilla.hasShare" . }}
    [[storage]]
    name = "files"
    path = "/srv/flotilla"
    {{- end }}
    {{- with .Values.extraConfig }}
    {{- . | nindent 4 }}
    {{- end }}
{{- end }}
