{{- if include "flotilla.hasPolicy" . }}
# Only the cluster's own pods reach the ports between nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "flotilla.name" . }}
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "flotilla.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "flotilla.selector" . | nindent 14 }}
      ports:
        - port: peers
        {{- if (.Values.ftp).enabled }}
        - port: ftp-relay
        {{- end }}
    - ports:
        - port: sftp
        - port: admin
        - port: health
        {{- if (.Values.portal).enabled }}
        - port: portal
        {{- end }}
        {{- if (.Values.ftp).enabled }}
        - port: ftp
        {{- if .Values.ftp.implicit }}
        - port: ftps
        {{- end }}
        - {port: {{ .Values.ftp.firstPassivePort }}, endPort: {{ include "flotilla.ftp.lastPort" . }}}
        {{- end }}
{{- end }}
