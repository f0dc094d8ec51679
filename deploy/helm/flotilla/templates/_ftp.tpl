{{/* The passive ports of all pods, as FIRST-LAST. */}}
{{- define "flotilla.ftp.clusterPorts" -}}
{{ int .Values.ftp.firstPassivePort }}-{{ include "flotilla.ftp.lastPort" . }}
{{- end }}

{{- define "flotilla.ftp.lastPort" -}}
{{- $last := add .Values.ftp.firstPassivePort (mul .Values.replicas .Values.ftp.portsPerPod) -1 }}
{{- if gt $last 65535 }}
{{- fail "ftp.firstPassivePort: the last pod's ports end above 65535" }}
{{- end }}
{{- $last }}
{{- end }}

{{/* The keys that both listeners share. */}}
{{- define "flotilla.ftp.listener" -}}
proxy_protocol = {{ .proxyProtocol | quote }}{{ with .advertise }}, advertise = {{ quote . }}{{ end }}
{{- end }}

{{/* The [ftp] section. It has the passive_ports of pod 0, and each pod sets its own when it starts. */}}
{{- define "flotilla.ftp.config" -}}
{{- $ftp := .Values.ftp }}
{{- if and (eq $ftp.proxyProtocol "required") (not .Values.sftp.trustedProxies) }}
{{- fail "ftp.proxyProtocol: list the load balancer in sftp.trustedProxies" }}
{{- end -}}
[ftp]
listen = [
  {{- range include "flotilla.partnerAddresses" . | splitList " " }}
  {{- /* The node refuses `advertise` where all clients come over IPv6, because those use EPSV. */}}
  {{- $listener := ternary (omit $ftp "advertise") $ftp (and (eq . "[::]") (eq $ftp.proxyProtocol "off")) }}
  { address = "{{ . }}:2121", tls = {{ quote $ftp.tls }}, {{ include "flotilla.ftp.listener" $listener }} },
  {{- if $ftp.implicit }}
  { address = "{{ . }}:2990", tls = "implicit", {{ include "flotilla.ftp.listener" $listener }} },
  {{- end }}
  {{- end }}
]
passive_ports = "{{ int $ftp.firstPassivePort }}-{{ add $ftp.firstPassivePort $ftp.portsPerPod -1 }}"
cluster_ports = {{ include "flotilla.ftp.clusterPorts" . | quote }}
relay_port = 7022
upload_end = {{ quote $ftp.uploadEnd }}
{{- if $ftp.tlsSecret }}
[ftp.tls]
certificate_file = "/etc/flotilla-ftp-tls/tls.crt"
key_file = "/etc/flotilla-ftp-tls/tls.key"
require_reuse = {{ $ftp.requireReuse }}
{{- else if or $ftp.implicit (ne $ftp.tls "off") }}
{{- fail "ftp.tlsSecret: name a TLS secret with the certificate for FTPS" }}
{{- end }}
{{- end }}
