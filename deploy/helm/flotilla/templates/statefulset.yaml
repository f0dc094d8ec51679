{{- $hasShare := include "flotilla.hasShare" . }}
{{- $joinSecret := (.Values.join).existingSecret }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "flotilla.name" . }}
  labels:
    {{- include "flotilla.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "flotilla.name" . }}-peers
  replicas: {{ .Values.replicas }}
  # All at once: a pod is ready when the cluster has a quorum, so a first pod that the others wait for would wait for them after
  # all were gone. Pod 0 makes the cluster, and the others join it. An upgrade drains one node at a time all the same.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "flotilla.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "flotilla.selector" . | nindent 8 }}
        {{- range $key, $value := omit (.Values.podLabels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance" }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
      annotations:
        checksum/config: {{ include "flotilla.config" . | sha256sum }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- with include "flotilla.serviceAccountName" . }}
      serviceAccountName: {{ quote . }}
      # Kubernetes restores a removed name from this deprecated alias, so a rollback must remove both.
      serviceAccount: {{ quote . }}
      {{- end }}
      # The node never calls the Kubernetes API. EKS mounts a separate token for IRSA and Pod Identity.
      automountServiceAccountToken: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- if ne (toString .Values.uid) "platform" }}
        {{- $uid := .Values.uid | default 10022 | int64 }}
        runAsUser: {{ $uid }}
        runAsGroup: {{ $uid }}
        fsGroup: {{ $uid }}
        {{- end }}
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
        {{- if (.Values.ftp).enabled }}
        # Outgoing connections must not take a passive port.
        sysctls:
          - {name: net.ipv4.ip_local_reserved_ports, value: {{ include "flotilla.ftp.clusterPorts" . | quote }}}
        {{- end }}
      {{- with include "flotilla.placement" . | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      containers:
        - name: flotilla
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: ["/bin/sh", "-eu", "-c"]
          args:
            - |
              trap 'exit 143' TERM
              export FLOTILLA_NODE__DATA=/var/lib/flotilla/node
              # fsGroup can open all files to the group, and the node refuses such keys. It names any that stay open.
              # The volume's root keeps its mode, or Kubernetes would open the files at every start.
              chmod -Rf g-rwx "$FLOTILLA_NODE__DATA" || true
              held() { grep -qsx true /etc/flotilla/maintenance; }
              if held; then echo "maintenance: the node starts when that value is false" >&2; fi
              while held; do sleep 1; done
              # A pod with an empty volume joins with the token pod-N of the secret {{ include "flotilla.name" . }}-join,
              # or with the join secret. Pod 0 creates the cluster instead, if it has no token and finds no sign of a cluster.
              ordinal=${HOSTNAME##*-}
              if [ "$ordinal" = 0 ]; then export FLOTILLA_FIRST=1; fi
              export FLOTILLA_SHARED={{ if $hasShare }}/srv/flotilla{{ end }}
              export FLOTILLA_JOIN_TOKEN_FILE=/join/pod-$ordinal
              export FLOTILLA_NODE__NAME=$HOSTNAME
              {{- if (.Values.ftp).enabled }}
              first=$(({{ .Values.ftp.firstPassivePort }} + ordinal * {{ .Values.ftp.portsPerPod }}))
              export FLOTILLA_FTP__PASSIVE_PORTS=$first-$((first + {{ .Values.ftp.portsPerPod }} - 1))
              {{- end }}
              mkdir -p -m 0700 "$FLOTILLA_NODE__DATA"
              exec /usr/bin/flotilla-entrypoint serve
          env:
            - name: FLOTILLA_JOIN_WAIT
              value: "86400"
            # With this key the node names the members beyond `replicas`.
            - name: FLOTILLA_JOIN__NAMES_FILE
              value: /etc/flotilla/names
            {{- if or $joinSecret (not $hasShare) }}
            - name: FLOTILLA_JOIN__CONTACTS
              value: '["{{ include "flotilla.name" . }}-peers:8082"]'
            {{- else }}
            - name: FLOTILLA_OTHER_NODES
              value: {{ include "flotilla.name" . }}-peers:8081
            {{- end }}
            {{- if $joinSecret }}
            - name: FLOTILLA_JOIN__SECRET_FILE
              value: /etc/flotilla-join/secret
            {{- end }}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # The address is not set in the script, because a recovery or restore under `kubectl exec` needs it too.
            - name: FLOTILLA_PEERS__ADVERTISE
              value: $(POD_NAME).{{ include "flotilla.name" . }}-peers:8082
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: sftp, containerPort: 2022}
            - {name: admin, containerPort: 8080}
            - {name: health, containerPort: 8081}
            - {name: peers, containerPort: 8082}
            {{- if (.Values.ftp).enabled }}
            - {name: ftp, containerPort: 2121}
            {{- if .Values.ftp.implicit }}
            - {name: ftps, containerPort: 2990}
            {{- end }}
            - {name: ftp-relay, containerPort: 7022}
            {{- end }}
            {{- if (.Values.portal).enabled }}
            - {name: portal, containerPort: 8443}
            {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          # SIGTERM comes when this has ended: until then the pod takes what the Service still sends it.
          lifecycle:
            preStop:
              exec: {command: [sleep, {{ include "flotilla.preStopSeconds" . | quote }}]}
          # Alive: the process answers. A node without a quorum is alive; restarting it would help nobody.
          livenessProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # A pod may wait a day to join, or for the end of maintenance.
          startupProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 5
            failureThreshold: 17280
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/flotilla}
            {{- if $hasShare }}
            - {name: files, mountPath: /srv/flotilla}
            {{- end }}
            - {name: config, mountPath: /etc/flotilla, readOnly: true}
            - {name: join, mountPath: /join, readOnly: true}
            {{- if $joinSecret }}
            - {name: join-secret, mountPath: /etc/flotilla-join, readOnly: true}
            {{- end }}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.admin.tlsSecret }}
            - {name: tls, mountPath: /etc/flotilla-tls, readOnly: true}
            {{- end }}
            {{- if and (.Values.ftp).enabled (.Values.ftp).tlsSecret }}
            - {name: ftp-tls, mountPath: /etc/flotilla-ftp-tls, readOnly: true}
            {{- end }}
            {{- if (.Values.portal).enabled }}
            - {name: portal-tls, mountPath: /etc/flotilla-portal-tls, readOnly: true}
            {{- if .Values.portal.logoConfigMap }}
            - {name: portal-logo, mountPath: /etc/flotilla-portal-logo, readOnly: true}
            {{- end }}
            {{- end }}
            {{- range $index, $name := .Values.secrets }}
            - {name: secret-{{ $index }}, mountPath: /etc/flotilla-secrets/{{ $name }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "flotilla.name" . }}-config
            items:
              - {key: flotilla.toml, path: flotilla.toml}
              - {key: extra.toml, path: conf.d/extra.toml}
              - {key: maintenance, path: maintenance}
              - {key: names, path: names}
        - name: join
          secret:
            secretName: {{ include "flotilla.name" . }}-join
            optional: true
            defaultMode: 0440
        {{- if $joinSecret }}
        - name: join-secret
          secret:
            secretName: {{ quote $joinSecret }}
            items: [{key: secret, path: secret}]
            defaultMode: 0440
        {{- end }}
        - name: tmp
          emptyDir: {}
        {{- if $hasShare }}
        - name: files
          persistentVolumeClaim:
            claimName: {{ .Values.files.existingClaim | default (printf "%s-files" (include "flotilla.name" .)) }}
        {{- end }}
        {{- if .Values.admin.tlsSecret }}
        - name: tls
          secret:
            secretName: {{ .Values.admin.tlsSecret }}
            defaultMode: 0440
        {{- end }}
        {{- if and (.Values.ftp).enabled (.Values.ftp).tlsSecret }}
        - name: ftp-tls
          secret:
            secretName: {{ .Values.ftp.tlsSecret }}
            defaultMode: 0440
        {{- end }}
        {{- if (.Values.portal).enabled }}
        - name: portal-tls
          secret:
            secretName: {{ required "portal.tlsSecret: name a TLS secret with the portal's certificate" .Values.portal.tlsSecret }}
            defaultMode: 0440
        {{- with .Values.portal.logoConfigMap }}
        - name: portal-logo
          configMap:
            name: {{ quote . }}
        {{- end }}
        {{- end }}
        {{- range $index, $name := .Values.secrets }}
        - name: secret-{{ $index }}
          secret:
            secretName: {{ quote $name }}
            defaultMode: 0440
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.data.storageClassName }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.data.size }}
