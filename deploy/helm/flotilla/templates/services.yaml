# Nodes find each other by name; not-ready ones, too.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "flotilla.name" . }}-peers
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  {{- include "flotilla.service.common" . | nindent 2 }}
  ports:
    - {name: peers, port: 8082, targetPort: peers}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "flotilla.name" . }}-sftp
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
  {{- with .Values.sftp.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "flotilla.service.type" (list "sftp.service" .Values.sftp.service) | nindent 2 }}
  {{- if ne .Values.sftp.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.sftp.service.externalTrafficPolicy }}
  {{- end }}
  {{- include "flotilla.service.common" . | nindent 2 }}
  ports:
    - {name: sftp, port: {{ .Values.sftp.service.port }}, targetPort: sftp}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "flotilla.name" . }}-admin
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
spec:
  {{- include "flotilla.service.common" . | nindent 2 }}
  ports:
    - {name: admin, port: 8080, targetPort: admin}
---
# The Service above has no pod during an outage, when admins need it most.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "flotilla.name" . }}-admin-all
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  # Without a quorum, a login to the console is valid on one pod alone.
  sessionAffinity: ClientIP
  {{- include "flotilla.service.common" . | nindent 2 }}
  ports:
    - {name: admin, port: 8080, targetPort: admin}
