{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "flotilla.name" . }}
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
    {{- with .Values.podMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The alerts select job="flotilla", which is the value of this label.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "flotilla.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: admin
      scheme: https
      path: /metrics
      tlsConfig:
        {{- with .Values.podMonitor.tlsConfig }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        # The cluster's own CA names nodes, not addresses.
        insecureSkipVerify: {{ empty .Values.admin.tlsSecret }}
        {{- end }}
      authorization:
        credentials:
          name: {{ required "podMonitor.tokenSecret: a secret with a token that may view_status, key token" .Values.podMonitor.tokenSecret }}
          key: token
{{- end }}
