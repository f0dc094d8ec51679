replicas: 5
uid: 1000680000
image: {repository: registry.example/flotilla, tag: "1.2.3", pullPolicy: Always}
imagePullSecrets: [{name: pull}]
serviceAccount: {create: true, annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/sftp"}}
sftp:
  service: {type: NodePort, port: 2222, annotations: {a: b}}
  proxyProtocol: required
  trustedProxies: ["10.0.0.0/8"]
data: {size: 20Gi, storageClassName: fast}
files: {existingClaim: files}
admin: {tlsSecret: admin-tls}
extraConfig: |
  passphrase_file = "/etc/flotilla-secrets/vault/passphrase"
  [[storage]]
  name = "archive"
  path = "/srv/flotilla-archive"
  [log]
  level = "debug"
  [sftp]
  drain_seconds = 120
  [admin.tls]
  names = ["sftp-admin.example.com"]
secrets: [vault]
extraEnv: [{name: FLOTILLA_SFTP__MAX_CONNECTIONS, value: "500"}]
extraVolumes: [{name: archive, persistentVolumeClaim: {claimName: archive}}]
extraVolumeMounts: [{name: archive, mountPath: /srv/flotilla-archive}]
antiAffinity: preferred
podMonitor: {enabled: true, tokenSecret: metrics, labels: {release: prometheus}, tlsConfig: {serverName: sftp-admin.example.com}}
nodeSelector: {disk: ssd}
tolerations: [{key: sftp, operator: Exists}]
podAnnotations: {a: b}
ftp:
  enabled: true
  service: {port: 2121, annotations: {a: b}}
  implicit: true
  tlsSecret: ftp-tls
  requireReuse: false
  proxyProtocol: required
  advertise: 192.0.2.10
  firstPassivePort: 61000
  portsPerPod: 4
portal: {enabled: true, tlsSecret: portal-tls, publicUrl: "https://files.example.com", proxyProtocol: required}
