{{- if (.Values.ftp).enabled }}
{{- $service := .Values.ftp.service }}
# A Service cannot choose a pod by port. Every pod accepts all passive ports, and passes on those of the others.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "flotilla.name" . }}-ftp
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "flotilla.service.type" (list "ftp.service" $service) | nindent 2 }}
  {{- if ne $service.type "ClusterIP" }}
  # Local keeps the client's address, by which a data connection finds its session.
  externalTrafficPolicy: Local
  {{- end }}
  {{- include "flotilla.service.common" . | nindent 2 }}
  ports:
    - {name: ftp, port: {{ $service.port }}, targetPort: ftp}
    {{- if .Values.ftp.implicit }}
    - {name: ftps, port: {{ $service.implicitPort }}, targetPort: ftps}
    {{- end }}
    {{- range untilStep (int .Values.ftp.firstPassivePort) (include "flotilla.ftp.lastPort" . | add1 | int) 1 }}
    - {name: passive-{{ . }}, port: {{ . }}}
    {{- end }}
{{- end }}
