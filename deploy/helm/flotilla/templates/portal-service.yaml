{{- if (.Values.portal).enabled }}
{{- $service := .Values.portal.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "flotilla.name" . }}-portal
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "flotilla.service.type" (list "portal.service" $service) | nindent 2 }}
  {{- if ne $service.type "ClusterIP" }}
  # Local keeps the client's address, for bans and address rules.
  externalTrafficPolicy: Local
  {{- end }}
  # A browser's requests share a session only on one pod.
  sessionAffinity: ClientIP
  {{- include "flotilla.service.common" . | nindent 2 }}
  ports:
    - {name: portal, port: {{ $service.port }}, targetPort: portal}
{{- end }}
