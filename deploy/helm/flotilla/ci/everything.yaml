replicas: 5
image: {repository: registry.example/flotilla, tag: "1.2.3", pullPolicy: Always}
imagePullSecrets: [{name: pull}]
sftp:
  service: {type: NodePort, port: 2222, annotations: {a: b}}
  proxyProtocol: required
  trustedProxies: ["10.0.0.0/8"]
data: {size: 20Gi, storageClassName: fast}
files: {existingClaim: files}
admin: {tlsSecret: admin-tls}
extraConfig: |
  [log]
  level = "debug"
nodeSelector: {disk: ssd}
tolerations: [{key: sftp, operator: Exists}]
podAnnotations: {a: b}
ftp:
  enabled: true
  service: {port: 2121, annotations: {a: b}}
  implicit: true
  tlsSecret: ftp-tls
  requireReuse: true
  proxyProtocol: required
  advertise: 192.0.2.10
  firstPassivePort: 61000
  portsPerPod: 4
networkPolicy: {enabled: true}
