apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "flotilla.name" . }}-config
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
data:
  maintenance: {{ .Values.maintenance | default false | quote }}
  {{- include "flotilla.config" . }}

{{- /* The files whose change restarts the pods. */}}
{{- define "flotilla.config" }}
  flotilla.toml: |
    [node]
    data = "/var/lib/flotilla/node"

    [peers]
    listen = "0.0.0.0:8082"

    [sftp]
    listen = [{ address = "0.0.0.0:2022", proxy_protocol = {{ .Values.sftp.proxyProtocol | quote }} }]
    trusted_proxies = {{ .Values.sftp.trustedProxies | toJson }}
    {{- if (.Values.ftp).enabled }}
    {{- include "flotilla.ftp.config" . | nindent 4 }}
    {{- end }}
    {{- if (.Values.portal).enabled }}

    [portal]
    listen = [{ address = "0.0.0.0:8443", proxy_protocol = {{ .Values.portal.proxyProtocol | quote }} }]
    tls = { certificate_file = "/etc/flotilla-portal-tls/tls.crt", key_file = "/etc/flotilla-portal-tls/tls.key" }
    public_url = {{ .Values.portal.publicUrl | quote }}
    {{- if .Values.portal.httpProxies }}
    trusted_proxies = {{ .Values.portal.httpProxies | toJson }}
    proxy_header = "x-forwarded-for"
    {{- end }}
    {{- end }}

    [admin]
    listen = "0.0.0.0:8080"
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
    {{- end }}

    [health]
    listen = "0.0.0.0:8081"

    [[storage]]
    name = "files"
    path = "/srv/flotilla"
  # The node merges this file over the one above. A list replaces a list, so the storage stands here again.
  extra.toml: |
    [[storage]]
    name = "files"
    path = "/srv/flotilla"
    {{- with .Values.extraConfig }}
    {{- . | nindent 4 }}
    {{- end }}
{{- end }}
