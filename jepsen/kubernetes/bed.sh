#!/usr/bin/env bash
# A real Kubernetes cluster in namespaces of its own: API server, scheduler, controllers, CoreDNS, and nodes that
# each have a kubelet, containerd and kube-proxy. It has no route to anywhere else. See README.md.
#
#   bed.sh start | stop          `stop` keeps the cluster's state, like a power cut of all machines
#   bed.sh image PROGRAM TAG     builds the image localhost/flotilla:TAG and gives it to every node
#   bed.sh run COMMAND...        runs a command on the operator's machine, which has kubectl and helm
#   bed.sh control COMMAND...    runs a command in the control plane's network, at 10.200.0.1
#   bed.sh on N COMMAND...       runs a command on node N
#   bed.sh boot N | cut N        starts node N (1 to 9), or cuts its power
#   bed.sh link N down|up        pulls or plugs the cable of node N
#
#   TB_DIR              the folder for programs, images, state and logs (required)
#   K8S_NODES           the number of nodes that `start` boots (3)
#   K8S_SOURCE          the source tree with the image's files, for `image` (this one)
#   K8S_DNS_CACHE       seconds for which each of the two name servers caches an answer (0, as with kubeadm 1.34)
#   K8S_CHECK_SECONDS   the load balancer's time between checks (1); two checks in a row change a node's state
set -euo pipefail
SELF=$(realpath "${BASH_SOURCE[0]}")
HERE=${SELF%/*}
mkdir -p "${TB_DIR:?set TB_DIR to a folder for the cluster}"/{run,log}
TB_DIR=$(realpath "$TB_DIR")
: "${K8S_NODES:=3}" "${K8S_SOURCE:=$HERE/../..}" "${K8S_DNS_CACHE:=0}" "${K8S_CHECK_SECONDS:=1}"
STATE=$TB_DIR/state
TOOLS=$TB_DIR/programs/bin:$TB_DIR/debian/usr/bin:$TB_DIR/debian/usr/sbin
GROUP=k8s-testbed-$(printf %s "$TB_DIR" | sha256sum | cut -c1-8)
# The empty environment keeps the caller's proxies and credentials out.
CLEAN=(env -i "PATH=$TOOLS:/usr/sbin:/usr/bin:/sbin:/bin" "TB_DIR=$TB_DIR" "HOME=$STATE" "KUBECONFIG=$STATE/kubeconfig"
  "K8S_DNS_CACHE=$K8S_DNS_CACHE" "K8S_CHECK_SECONDS=$K8S_CHECK_SECONDS")

die() {
  echo "bed.sh: $*" >&2
  exit 1
}

start_time() { sed 's/.*) //' "/proc/$1/stat" 2>/dev/null | cut -d' ' -f20; }
pid_of() { cut -d' ' -f1 "$TB_DIR/run/$1.pid"; }
is_gone() { ! is_alive "$1"; }

is_alive() { # NAME : the start time keeps a later process with the same id from being signalled
  local pid time
  [[ -s $TB_DIR/run/$1.pid ]] && read -r pid time <"$TB_DIR/run/$1.pid" && [[ -n $time && $(start_time "$pid") == "$time" ]]
}

spawn() { # NAME COMMAND...
  setsid "${@:2}" >>"$TB_DIR/log/$1.log" 2>&1 </dev/null &
  echo "$! $(start_time $!)" >"$TB_DIR/run/$1.pid"
  disown
}

do_install() {
  [[ -e $TB_DIR/installed ]] && return 0
  local packages=(iptables nftables conntrack iproute2 mmdebstrap openssl python3 binutils) package
  dpkg-query --status "${packages[@]}" >/dev/null 2>&1 || apt-get -qq install -y --no-install-recommends "${packages[@]}" >/dev/null
  [[ -x $TB_DIR/programs/bin/kubelet ]] || micromamba create -q -y -p "$TB_DIR/programs" -c conda-forge \
    kubernetes-server=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0 etcd coredns
  # These are only unpacked, so that no service starts on the host.
  mkdir -p "$TB_DIR/debs" "$TB_DIR/images"
  (cd "$TB_DIR/debs" && apt-get -qq download containerd runc containernetworking-plugins catatonit 2>/dev/null)
  for package in "$TB_DIR"/debs/*.deb; do dpkg-deb -x "$package" "$TB_DIR/debian"; done

  mkdir -p "$TB_DIR/pause"
  cp "$TB_DIR/debian/usr/bin/catatonit" "$TB_DIR/pause/pause"
  pack pause:1 "$TB_DIR/pause" '{"User":"65535","Entrypoint":["/pause","-P"]}'
  touch "$TB_DIR/installed"
}

make_base() {
  [[ -d $TB_DIR/base ]] && return 0
  local sources=/etc/apt/sources.list.d/debian.sources
  [[ -e $sources ]] || sources=/etc/apt/sources.list
  apt-config dump | grep '^Acquire::' >"$TB_DIR/apt.conf" || true
  rm -rf --one-file-system "$TB_DIR/base.new"
  unshare --mount mmdebstrap --quiet --variant=minbase --include=tini --aptopt="$TB_DIR/apt.conf" \
    --dpkgopt=force-unsafe-io bookworm "$TB_DIR/base.new" "$sources"
  rm -f "$TB_DIR"/base.new/etc/apt/{sources.list,sources.list.d/*,apt.conf.d/99mmdebstrap}
  chroot "$TB_DIR/base.new" sh -ec 'useradd --system --uid 10022 --home-dir /var/lib/flotilla --shell /usr/sbin/nologin flotilla
    install -d -o flotilla -g flotilla -m 0700 /var/lib/flotilla
    install -d -o flotilla -g flotilla -m 0750 /srv/flotilla /join' 2>/dev/null
  mv "$TB_DIR/base.new" "$TB_DIR/base"
}

pack() { # NAME:TAG FOLDER CONFIG : writes an image archive with one layer
  local work sum
  work=$(mktemp -d -p "$TB_DIR")
  tar -C "$2" --numeric-owner -cf "$work/layer.tar" .
  sum=$(sha256sum "$work/layer.tar" | cut -d' ' -f1)
  printf '{"architecture":"%s","os":"linux","config":%s,"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
    "$(dpkg --print-architecture)" "$3" "$sum" >"$work/config.json"
  printf '[{"Config":"config.json","RepoTags":["localhost/%s"],"Layers":["layer.tar"]}]' "$1" >"$work/manifest.json"
  tar -C "$work" -cf "$TB_DIR/images/${1/:/-}.tar" config.json manifest.json layer.tar
  rm -r "$work"
}

# The result equals the last stage of deploy/docker/Dockerfile, with a minimal Debian as its base.
do_image() {
  local program=${1:?usage: image PROGRAM TAG} tag=${2:?usage: image PROGRAM TAG} root=$TB_DIR/root node
  make_base
  rm -rf --one-file-system "$root"
  cp -al "$TB_DIR/base" "$root"
  strip -o "$root/usr/bin/flotilla" "$program"
  install -m 0755 "$K8S_SOURCE/deploy/docker/entrypoint.sh" "$root/usr/bin/flotilla-entrypoint"
  install -D -m 0644 "$K8S_SOURCE/deploy/docker/flotilla.toml" "$root/etc/flotilla/flotilla.toml"
  install -D -m 0644 /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/ca-certificates.crt"
  pack "flotilla:$tag" "$root" '{"User":"10022:10022","Entrypoint":["/usr/bin/flotilla-entrypoint"],"Cmd":["serve"],
    "Env":["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin","FLOTILLA_SHARED=/srv/flotilla"],
    "Volumes":{"/var/lib/flotilla":{},"/srv/flotilla":{}},"StopSignal":"SIGTERM"}'
  rm -rf --one-file-system "$root"
  for node in $(nodes); do do_on "$node" ctr -n k8s.io images import "$TB_DIR/images/flotilla-$tag.tar" >/dev/null; done
}

nodes() { local n; for n in {1..9}; do if is_alive "node$n"; then echo "$n"; fi; done; }
init_of() { is_alive "$1" && pgrep -x -P "$(pid_of "$1")" catatonit; } # NAME : the first process in the namespaces
do_run() { nsenter -t "$(init_of operator)" -n -m -u -p --wdns="$PWD" "${CLEAN[@]}" "$@"; }
do_on() { nsenter -t "$(init_of "node$1")" -a "${CLEAN[@]}" "${@:2}"; }
control() { nsenter -t "$(init_of control)" -n "${CLEAN[@]}" "$@"; }
do_link() { control ip link set "node$1" "$2"; }
wait_for() { # WHAT SECONDS COMMAND...
  local end=$((SECONDS + $2))
  until "${@:3}" >/dev/null 2>&1; do
    ((SECONDS < end)) || die "waited in vain for $1 (logs in $TB_DIR/log)"
    sleep 0.5
  done
}

# Prints a folder below the caller's own control group in each hierarchy, so the caller's limits go on to apply.
own_groups() {
  local name path
  while IFS=: read -r _ name path; do
    name=${name#name=}
    [[ -d /sys/fs/cgroup/${name:=unified} ]] && echo "/sys/fs/cgroup/$name${path%/}/$GROUP"
  done </proc/self/cgroup
}

make_group() { # FOLDER
  mkdir -p "$1"
  [[ ! -e $1/cpuset.cpus ]] || { cat "$1/../cpuset.cpus" >"$1/cpuset.cpus" && cat "$1/../cpuset.mems" >"$1/cpuset.mems"; }
}

machine() { # NAME FUNCTION [ARGUMENT] : starts the function as the first process of new namespaces
  spawn "$1" "${CLEAN[@]}" "$SELF" _enter "$@"
  wait_for "$1" 20 init_of "$1"
}

_enter() {
  local folder
  while read -r folder; do make_group "$folder/$1" && echo $$ >"$folder/$1/cgroup.procs"; done <"$STATE/groups"
  exec unshare --net --mount --uts --ipc --cgroup --pid --fork --kill-child --mount-proc catatonit -- "$SELF" _machine "$@"
}

_machine() {
  hostname "$1"
  ip link set lo up
  mount -t tmpfs tmpfs /run
  # Only the settings of this network namespace can be written.
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  # The only name server is the cluster's own, and it has no upstream.
  echo 'nameserver 10.200.0.1' >/run/resolv.conf
  mount --bind /run/resolv.conf /etc/resolv.conf
  until ip link show eth0 >/dev/null 2>&1 || [[ $1 == control ]]; do sleep 0.1; done
  "${@:2}"
  exec sleep infinity
}

daemon() { "$@" >>"$TB_DIR/log/$(hostname)-$1.log" 2>&1 & }

_control() {
  cd "$STATE"
  sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.bridge.bridge-nf-call-iptables=0
  ip link add lan address 02:00:00:00:00:01 type bridge
  ip address add 10.200.0.1/24 dev lan
  ip link set lan up
  local n
  for n in {1..9}; do ip route add "10.244.$n.0/24" via "10.200.0.1$n"; done
  # The operator reaches a Service's own address through the kube-proxy of node 1.
  ip route add 10.96.0.0/24 via 10.200.0.11
  daemon etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 \
    --listen-peer-urls http://127.0.0.1:2380
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.200.0.1 --authorization-mode RBAC \
    --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens --service-account-issuer test \
    --service-account-key-file tls.crt --service-account-signing-key-file tls.key --service-cluster-ip-range 10.96.0.0/24 \
    --kubelet-preferred-address-types InternalIP --cert-dir .
  wait_for "the API server" 300 kubectl get --raw /readyz
  daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file tls.crt \
    --service-account-private-key-file tls.key --flex-volume-plugin-dir "$STATE/flex"
  daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
  # Two name servers take turns, as behind the usual Service. Names outside the cluster do not exist.
  local port cache=
  ((K8S_DNS_CACHE == 0)) || cache="cache $K8S_DNS_CACHE"
  for port in 5301 5302; do
    cat >"Corefile.$port" <<END
cluster.local:$port {
  errors
  kubernetes cluster.local {
    kubeconfig $STATE/kubeconfig test
    ttl 30
  }
  $cache
  loadbalance
}
.:$port {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
    daemon coredns -conf "Corefile.$port"
  done
  iptables -t nat -A PREROUTING -p udp --dport 53 -m statistic --mode random --probability 0.5 -j DNAT --to 10.200.0.1:5301
  iptables -t nat -A PREROUTING -p udp --dport 53 -j DNAT --to 10.200.0.1:5302
  daemon python3 "$HERE/cloud.py"
}

_operator() {
  ip address add 10.202.0.2/24 dev eth0
  ip address add 10.202.0.3/24 dev eth0
  ip link set eth0 up
  ip route add default via 10.202.0.1
}

_node() {
  local number=$1 disk=$STATE/node$1 folder name n setting
  ip address add "10.200.0.1$number/24" dev eth0
  ip link set eth0 up
  ip route add default via 10.200.0.1
  for n in {1..9}; do ((n == number)) || ip route add "10.244.$n.0/24" via "10.200.0.1$n"; done
  sysctl -qw net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=1

  # The node sees only its own control groups, and its own /var.
  mkdir -p /run/cgroup "$disk"/var/{lib,log} "$disk/cni"
  mount -t tmpfs tmpfs /run/cgroup
  while read -r folder; do
    name=$(cut -d/ -f5 <<<"$folder")
    mkdir "/run/cgroup/$name"
    case $name in
      unified) mount -t cgroup2 cgroup2 "/run/cgroup/$name" ;;
      systemd) mount -t cgroup -o none,name=systemd cgroup "/run/cgroup/$name" ;;
      *) mount -t cgroup -o "$name" cgroup "/run/cgroup/$name" ;;
    esac
  done <"$STATE/groups"
  umount -R /sys
  mount -t sysfs -o ro sysfs /sys
  mount --move /run/cgroup /sys/fs/cgroup
  mount --bind "$disk/var/lib" /var/lib
  mount --bind "$disk/var/log" /var/log
  mount --bind /dev/null /dev/kmsg
  # A kubelet would set these for the whole host. It reads private files with the values that it wants.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    name=${setting%=*}
    echo "${setting#*=}" >"/run/${name##*/}"
    mount --bind "/run/${name##*/}" "/proc/sys/$name"
  done
  mount --make-rshared /

  cd "$disk"
  cat >cni/10-pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "cni0", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.244.$number.0/24"}}]}
END
  cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
cni = { bin_dir = "$TB_DIR/debian/usr/lib/cni", conf_dir = "$disk/cni" }
END
  cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [10.200.0.1]
clusterDomain: cluster.local
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
evictionHard: {memory.available: "0%", nodefs.available: "0%", imagefs.available: "0%"}
failSwapOn: false
imageGCHighThresholdPercent: 100
localStorageCapacityIsolation: false
maxOpenFiles: $(ulimit -Hn)
oomScoreAdj: 0
protectKernelDefaults: true
# A changed Secret or ConfigMap reaches the pods within this time. The default is a minute.
syncFrequency: 5s
volumePluginDir: /var/lib/flex
END
  daemon containerd --config containerd.toml
  wait_for containerd 60 ctr version
  for name in "$TB_DIR"/images/*.tar; do ctr -n k8s.io images import "$name"; done
  daemon kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.200.0.1$number"
  daemon kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 10.244.0.0/16 --conntrack-max-per-core 0 --oom-score-adj 0
}

do_boot() {
  is_alive "node$1" && return 0
  control ip link delete "node$1" 2>/dev/null || true
  machine "node$1" _node "$1"
  control ip link add "node$1" master lan up type veth peer eth0 address "02:00:00:00:00:1$1" netns "$(init_of "node$1")"
}

# The cable goes first, so that no peer sees its connections close.
do_cut() {
  do_link "$1" down
  halt "node$1"
}

halt() { # NAME : the end of a namespace's first process ends all others in it
  if is_alive "$1"; then kill -KILL "$(init_of "$1")" || true; fi
  wait_for "the end of $1" 60 is_gone "$1"
}

do_start() {
  [[ $(id -u) == 0 ]] || die "this needs root"
  [[ -d /sys/fs/cgroup/memory ]] || die "this script knows only control groups of version 1"
  do_install
  is_alive control && return 0
  mkdir -p "$STATE"
  local folder n token
  if [[ ! -e $STATE/kubeconfig ]]; then
    openssl req -x509 -newkey rsa:2048 -nodes -days 365 -subj /CN=test -addext subjectAltName=IP:10.200.0.1,IP:10.96.0.1 \
      -out "$STATE/tls.crt" -keyout "$STATE/tls.key" 2>/dev/null
    token=$(openssl rand -hex 16)
    echo "$token,test,test,system:masters" >"$STATE/tokens"
    (umask 077 && cat >"$STATE/kubeconfig") <<END
{"apiVersion": "v1", "kind": "Config", "current-context": "test",
 "clusters": [{"name": "test", "cluster": {"server": "https://10.200.0.1:6443", "certificate-authority": "$STATE/tls.crt"}}],
 "users": [{"name": "test", "user": {"token": "$token"}}],
 "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}
END
  fi
  own_groups >"$STATE/groups"
  while read -r folder; do make_group "$folder"; done <"$STATE/groups"

  machine control _control
  machine operator _operator
  wait_for "the bridge" 30 control ip link show lan
  control ip link add office up type veth peer eth0 netns "$(init_of operator)"
  control ip address add 10.202.0.1/24 dev office
  for ((n = 1; n <= K8S_NODES; n++)); do do_boot "$n"; done
  for ((n = 1; n <= K8S_NODES; n++)); do
    wait_for "the kubelet of node$n" 400 do_run kubectl get --raw "/api/v1/nodes/node$n/proxy/healthz"
    wait_for "node$n" 400 do_run kubectl wait --for=condition=Ready --timeout=5s "node/node$n"
  done
  wait_for "the default account" 120 do_run kubectl get serviceaccount default
}

do_stop() {
  local n folder
  for n in $(nodes); do halt "node$n"; done
  halt operator
  halt control
  [[ -e $STATE/groups ]] || return 0
  while read -r folder; do
    [[ ! -d $folder ]] || wait_for "the removal of $folder" 30 find "$folder" -depth -type d -delete
  done <"$STATE/groups"
}

case ${1:-} in
  start | stop | image | run | on | boot | cut | link) "do_$1" "${@:2}" ;;
  control | _enter | _machine) "$@" ;;
  *) die "usage: see the head of this file" ;;
esac
