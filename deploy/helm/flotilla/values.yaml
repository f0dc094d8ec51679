# The chart warns of an unknown value. It refuses one that looks like misspelled source ranges or networkPolicy.enabled.
#
# The pods follow a renewed certificate and a new join secret by themselves. After a change of any other Secret, run
# `kubectl rollout restart statefulset/RELEASE-flotilla`.

# Voters: 1, 3, 5 or 7. A fourth node serves but does not vote.
# A lower number removes no member, and each dead voter counts toward the quorum. Follow docs/kubernetes.md.
# With FTP, a change restarts all pods. If you have lowered the number, logins stop during each of these restarts.
replicas: 3

join:
  # A secret with at least 32 random bytes under the key "secret". With it the pods join by themselves.
  # Without it, each pod but the first waits for a join token. A pod that finds its used token restarts until it has
  # the new one, which can take two minutes.
  # To set this in a running cluster, finish any upgrade first. Then let all pods restart before you add one.
  existingSecret: ""

image:
  repository: flotilla
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Without create and name, the pods use the namespace's default service account, with its role and pull secrets.
#
# On EKS, the pods can reach a bucket through a role. Neither of these two ways has been tried on EKS. For both, set
# `create: true`, and remove secret_file and access_key from the storage in extraConfig.
# - IAM roles for service accounts (IRSA): set `credentials = "web-identity"` in the storage's s3 table, and add the
#   annotation `eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/sftp`. The role must trust
#   system:serviceaccount:NAMESPACE:RELEASE-flotilla.
# - EKS Pod Identity: set `credentials = "ecs"`, and associate the role with the service account in EKS.
# EKS configures a pod when it is created, so restart the pods after you change the annotation or add the association.
serviceAccount:
  create: false
  # The service account to create (empty: RELEASE-flotilla), or an existing one.
  name: ""
  # Annotations of the created service account, such as eks.amazonaws.com/role-arn.
  annotations: {}

# The pods' user, group and fsGroup. "platform" leaves them to a platform that assigns them, such as OpenShift.
# Existing files keep their owner, so choose it at the installation.
# Kubernetes opens all files of a volume to this group if the volume's root has another group, or lacks the group's
# rights. The users' files then have wider modes.
uid: 10022

sftp:
  service:
    type: LoadBalancer
    port: 22
    annotations: {}
    # The networks that the load balancer admits; empty: all. The Service's node ports are not restricted.
    loadBalancerSourceRanges: []
    # Kubernetes refuses to change the class of an existing Service.
    loadBalancerClass: ""
    loadBalancerIP: ""
    # Local keeps the client's address where the load balancer sends no PROXY header.
    externalTrafficPolicy: Local
  # "required" if the load balancer sends PROXY headers; then list its addresses in trustedProxies.
  proxyProtocol: "off"
  trustedProxies: []

# FTP and FTPS. Turning it on admits every user who has a password, unless the user's denied_protocols has FTP.
ftp:
  enabled: false
  service:
    # LoadBalancer or ClusterIP. A NodePort would change the numbers of the passive ports.
    type: LoadBalancer
    port: 21
    implicitPort: 990
    annotations: {}
    loadBalancerSourceRanges: []
    loadBalancerClass: ""
    loadBalancerIP: ""
  # Explicit TLS on service.port: required, optional or "off".
  tls: required
  # Also serves implicit TLS, on service.implicitPort.
  implicit: false
  # A TLS secret (tls.crt, tls.key) for the name that clients dial.
  tlsSecret: ""
  # Refuses data connections that do not resume the TLS session of their control connection.
  requireReuse: true
  # "required" if the load balancer sends PROXY headers on all ports; then list it in sftp.trustedProxies.
  proxyProtocol: "off"
  # The load balancer's IPv4 address, for the reply to PASV. EPSV needs none.
  advertise: ""
  # Pod N's passive ports begin at firstPassivePort + N * portsPerPod. The Service lists those of all pods.
  firstPassivePort: 50000
  portsPerPod: 10
  # careful, or any for devices that do not end their uploads properly.
  uploadEnd: careful

# The portal for browsers and HTTPS. It admits only users who have the rule `portal`.
portal:
  enabled: false
  service:
    type: LoadBalancer
    port: 443
    annotations: {}
    loadBalancerSourceRanges: []
    loadBalancerClass: ""
    loadBalancerIP: ""
  # A TLS secret (tls.crt, tls.key) for the name that partners open. An Ingress must speak TLS to the pods.
  tlsSecret: ""
  # Such as https://files.example.com.
  publicUrl: ""
  # "required" if the load balancer sends PROXY headers; then list it in sftp.trustedProxies.
  proxyProtocol: "off"
  # The addresses of an Ingress, which must send X-Forwarded-For and buffer nothing. Include no other pods.
  httpProxies: []
  # The name on every page. Default: File exchange.
  title: ""
  # A ConfigMap whose key `logo` holds a PNG, JPEG, WebP or SVG image. The pods read it when they start.
  # This makes one: `kubectl create configmap logo --from-file logo=acme.svg`.
  logoConfigMap: ""
  # Such as "#0a66b2". Keep the quotes, because YAML takes # for the start of a comment.
  accentColor: ""
  # A line on every page that says whom to ask.
  contact: ""

# Listens on IPv6 too, and gives the Services both kinds of addresses where the cluster has them.
# This has not been tried on a network with IPv6.
ipv6: false

# Closes the ports for consensus and for FTP's relay to all but the cluster's own pods. It admits only Flotilla's own
# ports, so a sidecar's port needs a NetworkPolicy of yours.
networkPolicy:
  enabled: true

# Raft log, snapshots, up to 5 GiB of history, and the node's identity. On a disk of its own, not on NFS.
data:
  size: 10Gi
  storageClassName: ""

# The users' files: one claim that all nodes mount (ReadWriteMany).
files:
  # false: no such claim and no storage "files". extraConfig must then have a storage in an object store.
  enabled: true
  size: 100Gi
  storageClassName: ""
  # An existing claim to use instead of making one.
  existingClaim: ""

# Inside Kubernetes, the address is https://RELEASE-flotilla-admin.NAMESPACE.svc:8080. That Service has only ready pods,
# and RELEASE-flotilla-admin-all has all pods.
admin:
  # A TLS secret (tls.crt, tls.key) for the admin listener; empty: a certificate of the cluster's own CA, which has the
  # names of both Services.
  tlsSecret: ""
  # Serves the web console at /web/admin.
  console: true
  # The proxies before the admin listener, and the header that they must send: proxy-protocol or x-forwarded-for.
  trustedProxies: []
  proxyHeader: proxy-protocol

# Keys of the node's configuration, as TOML. They override the chart's own, and each [[storage]] adds a storage.
# Keys before the first header belong to the storage "files".
# Leave the listen addresses and node.data as they are, because the Services, probes and volumes depend on them.
extraConfig: ""

# Names of existing secrets. Each key becomes the private file /etc/flotilla-secrets/NAME/KEY.
# Helm replaces this list as a whole, so name the earlier secrets again when you add one.
secrets: []
# Further entries for the container's env and volumeMounts, and for the pod's volumes.
extraEnv: []
extraVolumeMounts: []
extraVolumes: []

# While this is true, a pod that starts waits and does not start its node. Running nodes go on.
# Recovery and restore need it: see docs/kubernetes.md.
maintenance: false

resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 2Gi}

# A stopping pod serves this much longer, so that the load balancer can notice. Cover two of its health checks.
# If you raise this, raise terminationGracePeriodSeconds by as much.
preStopSeconds: 5
# The sum of preStopSeconds, sftp.drain_seconds (30) for transfers to finish, and half a minute.
terminationGracePeriodSeconds: 65

# required: each pod needs a Kubernetes node of its own. With preferred or none, one machine's loss can cost the quorum.
antiAffinity: required
# The pods' affinity. Its podAntiAffinity is added to that of antiAffinity.
affinity: {}
# A constraint without a labelSelector counts this release's pods.
topologySpreadConstraints:
  - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}
priorityClassName: ""
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}

# A PodMonitor for the Prometheus operator; metrics need a token with view_status from other machines.
podMonitor:
  enabled: false
  # A secret with that token under the key "token".
  tokenSecret: ""
  # The labels by which your Prometheus selects monitors.
  labels: {}
  # The endpoint's tlsConfig. Prometheus dials the pod's address, so admin.tlsSecret needs a serverName here.
  tlsConfig: {}

# The alerts, as a PrometheusRule for the Prometheus operator. They treat all pods of the job "flotilla" as one cluster.
prometheusRule:
  enabled: false
  # The labels by which your Prometheus selects rules.
  labels: {}
