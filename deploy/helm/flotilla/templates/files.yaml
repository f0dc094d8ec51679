{{- if and (include "flotilla.hasShare" .) (not .Values.files.existingClaim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "flotilla.name" . }}-files
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
  annotations:
    # The users' files outlive the release.
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteMany]
  {{- with .Values.files.storageClassName }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests:
      storage: {{ .Values.files.size }}
{{- end }}
