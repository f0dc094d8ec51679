join: {existingSecret: join}
files: {enabled: false}
secrets: [bucket]
extraConfig: |
  [[storage]]
  name = "bucket"
  path = "/bucket"
  secret_file = "/etc/flotilla-secrets/bucket/passphrase"
  s3 = { bucket = "partners", endpoint = "http://127.0.0.1:1", access_key = "key" }
ipv6: true
sftp:
  service: {loadBalancerSourceRanges: [192.0.2.0/24], loadBalancerClass: example.com/class, loadBalancerIP: 192.0.2.1}
  proxyProtocol: off
ftp:
  enabled: true
  tls: "off"
  advertise: 192.0.2.1
  service: {loadBalancerSourceRanges: [198.51.100.0/24]}
portal:
  enabled: true
  tlsSecret: portal-tls
  service: {loadBalancerSourceRanges: [203.0.113.0/24]}
preStopSeconds: 0
priorityClassName: high
podLabels: {team: files, tier: 1}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: database}}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
