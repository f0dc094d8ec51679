#!/usr/bin/env bash
# Tests the package on three small Debian machines with systemd as PID 1 and a balancer, as the manual sets them up.
# It then cuts storage and power, and the cluster must recover unaided.
#
# Needs root, systemd-nspawn, mmdebstrap, iproute2, haproxy, openssh-client, e2fsprogs, curl and openssl. Changes only its
# namespaces, its folder and the cached Debian file system. On exit it removes all but the cache.
#
#   boot.sh PACKAGE.deb|BINARY      KEEP=1 leaves the folder behind
#                                   BOOT_IF_POSSIBLE=1 only reports a skip if this host cannot boot machines
#   boot.sh install                 installs the required packages
#   boot.sh debian                  only prints the path of the Debian file system, for other tests
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
given=${1:?usage: boot.sh PACKAGE.deb|BINARY|install|debian}
if [ "$given" = install ]; then
  type systemd-nspawn mmdebstrap ip haproxy sftp mkfs.ext4 curl openssl >/dev/null 2>&1 && exit
  apt-get update -qq
  exec apt-get install -y -qq --no-install-recommends systemd-container mmdebstrap iproute2 haproxy openssh-client e2fsprogs curl openssl
fi
[ "$given" = debian ] || given=$(realpath "$given")
cache=${BOOT_CACHE:-${XDG_CACHE_HOME:-$HOME/.cache}/flotilla-boot}
work=$(mktemp -d "${TMPDIR:-/tmp}/flotilla-boot-XXXXXX")
chmod 755 "$work"
tag=fb$$
machines=(sftp1 sftp2 sftp3)
declare -A leader=() spawner=()
started=$(date +%s%N)
since() { echo $((($(date +%s%N) - started) / 1000000)); }
say() { printf '[%5.1f s] %s\n' "$(since)e-3" "$*"; }
fail() {
  echo "FAILED: $*" >&2
  for name in "${!leader[@]}"; do
    echo "--- $name" >&2
    on "$name" systemctl status --no-pager --lines=15 flotilla >&2 || true
  done
  exit 1
}

cleanup() {
  set +e
  for name in "${!leader[@]}"; do cut_power "$name"; done
  [ -z "${balancer:-}" ] || kill "$balancer"
  for name in "${machines[@]}"; do umount -R "$work/$name/root" 2>/dev/null; done
  umount "$work/server" 2>/dev/null
  for name in lan operator balancer "${machines[@]}"; do ip netns delete "$tag-$name" 2>/dev/null; done
  [ -n "${KEEP:-}" ] || rm -rf --one-file-system "$work"
}
trap cleanup EXIT

# ---- machines
base=$cache/debian-1
small_debian() { # Builds the cached Debian file system once, from this host's package sources.
  [ -d "$base" ] && return
  say "making a small Debian" >&2
  mkdir -p "$cache"
  rm -rf --one-file-system "$base.new"
  apt-config dump | grep '^Acquire::' >"$work/apt.conf" || true
  . /etc/os-release
  local sources=(/etc/apt/sources.list.d/debian.sources)
  [ -e "${sources[0]}" ] || sources=(/etc/apt/sources.list)
  mmdebstrap --quiet --variant=apt --include=systemd-sysv --aptopt="$work/apt.conf" --dpkgopt=force-unsafe-io \
    "$VERSION_CODENAME" "$base.new" "${sources[@]}" >"$work/debian.log" 2>&1 || { cat "$work/debian.log" >&2; exit 1; }
  # The machines have no route to the internet.
  rm -f "$base.new"/etc/systemd/system/timers.target.wants/apt-daily*
  mv "$base.new" "$base"
}
network() { # NAME NUMBER: connects a machine to the bridge, which is in a private namespace
  ip netns add "$tag-$1"
  ip -n "$tag-lan" link add "to-$1" type veth peer name eth0 netns "$tag-$1"
  ip -n "$tag-lan" link set "to-$1" master lan up
  ip -n "$tag-$1" addr add "10.0.0.$2/24" dev eth0
  ip -n "$tag-$1" link set eth0 up
  ip -n "$tag-$1" link set lo up
}
control_groups() { # Gives each machine its own control groups, in the cgroup versions that are mounted.
  local top
  for top in /sys/fs/cgroup/{systemd,unified} /sys/fs/cgroup; do [ ! -e "$top/cgroup.procs" ] || echo "$top/$tag-$1"; done
}
boot() { # NAMES: boots the machines and waits until they run
  local name nspawn
  for name in "$@"; do
    mkdir -p $(control_groups "$name")
    (
      for group in $(control_groups "$name"); do echo "$BASHPID" >"$group/cgroup.procs"; done
      exec setsid systemd-nspawn --quiet --boot --directory="$work/$name/root" --machine="$name" --register=no --keep-unit --link-journal=no \
        --resolv-conf=off --network-namespace-path="/run/netns/$tag-$name" --bind="$work/server:/mnt/server" --console=pipe \
        </dev/null >>"$work/$name/console" 2>&1
    ) &
    nspawn=$!
    wait_for 30 "$name has a first process" pgrep -x -P "$nspawn" systemd
    spawner[$name]=$nspawn
    leader[$name]=$(pgrep -x -P "$nspawn" systemd)
  done
  for name in "$@"; do wait_for 60 "$name has booted" on "$name" systemctl is-active --quiet basic.target; done
}
cut_power() { # NAMES: kills each machine's PID 1, which ends all its other processes
  local name
  for name in "$@"; do kill -9 "${leader[$name]}"; done
  for name in "$@"; do
    # systemd-nspawn outlives PID 1 and keeps the machine's folder locked.
    wait "${spawner[$name]}" || true
    unset "leader[$name]"
    find $(control_groups "$name") -depth -type d -exec rmdir {} + 2>/dev/null || true
  done
}
on() { nsenter --target "${leader[$1]}" --all -- "${@:2}"; }
at() { ip netns exec "$tag-$1" "${@:2}"; }
mount_share() { local name; for name in "$@"; do on "$name" mount --bind /mnt/server/files /srv/flotilla; done; }

# ---- checks
wait_for() { # SECONDS WHAT COMMAND...
  local end=$(($(date +%s) + $1)) what=$2
  shift 2
  until "$@" >/dev/null 2>&1; do
    [ "$(date +%s)" -lt "$end" ] || fail "waited in vain: $what"
    sleep 0.1
  done
}
is_ready() { at "$1" bash -c "exec 3<>/dev/tcp/10.0.0.${1#sftp}/8081; printf 'GET /readyz HTTP/1.0\r\n\r\n' >&3; head -1 <&3 | grep -q ' 200 '"; }
status() { on "$1" systemctl show --property=StatusText --value flotilla; }
says() { status "$1" | grep -qE "$2"; }
is_state() { [ "$(on "$1" systemctl is-active flotilla)" = "$2" ]; }
admin() { # Runs the CLI on the operator's machine.
  FLOTILLA_ENDPOINT=https://10.0.0.1:8080,https://10.0.0.2:8080,https://10.0.0.3:8080 FLOTILLA_CA_FILE=$work/ca.pem \
    at operator "$work/sftp1/root/usr/bin/flotilla" --token-file "$work/admin.token" "$@"
}
voters() { [ "$(admin -o json cluster status | grep -cE '"role": "(leader|voter)"')" = "$1" ]; }
sftp_batch() { # COMMANDS, through the balancer
  printf '%s\n' "$@" | at operator sftp -q -b - -i "$work/alice" -o BatchMode=yes -o IdentitiesOnly=yes -o StrictHostKeyChecking=accept-new \
    -o UserKnownHostsFile="$work/known_hosts" alice@10.0.0.10 >/dev/null
}

small_debian
can_boot() { # Checks that this host allows loop mounts, networks, control groups and a separate root.
  truncate -s 8M "$work/probe.img" && mkfs.ext4 -q "$work/probe.img" && mkdir "$work/probe" &&
    mount -o loop "$work/probe.img" "$work/probe" && umount "$work/probe" &&
    ip netns add "$tag-probe" && ip netns delete "$tag-probe" &&
    mkdir -p $(control_groups probe) && rmdir $(control_groups probe) &&
    systemd-nspawn --quiet --register=no --keep-unit --directory="$base" --ephemeral true
}
if [ -n "${BOOT_IF_POSSIBLE:-}" ] && ! can_boot 2>"$work/refused"; then
  cat "$work/refused"
  echo "SKIPPED: this machine can boot no other: $(tail -n 1 "$work/refused")"
  exit
fi
case $given in
  debian) echo "$base"; exit ;;
  *.deb) cp "$given" "$work/flotilla.deb" ;;
  *) PACKING=none "$here/debian/build.sh" "$given" "$work/package" >/dev/null 2>&1; mv "$work"/package/*.deb "$work/flotilla.deb" ;;
esac

say "three machines, a file server's disk, a balancer, an operator"
ip netns add "$tag-lan"
ip -n "$tag-lan" link add lan type bridge
ip -n "$tag-lan" link set lan up
network sftp1 1; network sftp2 2; network sftp3 3; network balancer 10; network operator 20
mkdir "$work/server"
truncate -s 64M "$work/server.img"
mkfs.ext4 -q -m 0 "$work/server.img"
mount -o loop "$work/server.img" "$work/server"
mkdir "$work/server/files"
for name in "${machines[@]}"; do
  mkdir -p "$work/$name"/{upper,work,root}
  mount -t overlay overlay -o "lowerdir=$base,upperdir=$work/$name/upper,workdir=$work/$name/work" "$work/$name/root"
  cp "$work/flotilla.deb" "$work/$name/root/root/"
done
boot "${machines[@]}"

say "install.md: the package"
together() { # COMMAND: runs it concurrently, once with each machine's name
  local name jobs=()
  for name in "${machines[@]}"; do "$@" "$name" & jobs+=($!); done
  for job in "${jobs[@]}"; do wait "$job" || fail "$*"; done
}
install_on() { on "$1" env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq /root/flotilla.deb >"$work/$1/apt" 2>&1 || { cat "$work/$1/apt" >&2; return 1; }; }
together install_on
for name in "${machines[@]}"; do [ "$(on "$name" id -u flotilla):$(on "$name" id -g flotilla)" = 822:822 ] || fail "$name: another uid"; done
missing=$(on sftp1 bash -c "grep -ohE '\`/usr/[^\`]+\`' /usr/share/doc/flotilla/*.md | tr -d '\`' | sort -u | while read -r file; do [ -e \"\$file\" ] || echo \"\$file\"; done")
[ -z "$missing" ] || fail "the pages name what the package does not have: $missing"

say "one machine"
ssh-keygen -q -t ed25519 -N '' -f "$work/partner.key"
cp "$work/partner.key.pub" "$work/sftp3/root/"
awk '/^```/ { inside = /sh$/ && ++seen == 1; next } inside && !/^apt/' "$here/../docs/install.md" |
  on sftp3 timeout 60 sh -e >"$work/alone" 2>&1 || fail "$(cat "$work/alone")"
! grep warning "$work/alone" || fail "a warning"
at operator ssh-keyscan -p 2022 10.0.0.3 >"$work/alone_hosts" 2>/dev/null
at operator "$work/sftp3/root/usr/bin/flotilla" probe --key-file "$work/partner.key" --known-hosts "$work/alone_hosts" partner@10.0.0.3:2022 >"$work/alone" ||
  fail "$(cat "$work/alone")"
[ "$(at sftp3 ss -Hltn | awk '$4 !~ /^127/ { print $4 }')" = 0.0.0.0:2022 ] || fail "broken promise: more than SFTP is open"
on sftp3 flotilla config check >/dev/null || fail "config check"
on sftp3 sh -ec 'systemctl disable --quiet --now flotilla; rm -r /etc/flotilla/flotilla.toml /var/lib/flotilla/data /srv/flotilla'

say "three machines, steps 1 and 2: the share and the configuration"
for name in "${machines[@]}"; do mkdir "$work/$name/root/srv/flotilla"; done
mount_share "${machines[@]}"
on sftp1 chown flotilla: /srv/flotilla
for name in "${machines[@]}"; do
  on "$name" sed "s/10\.0\.0\.1:/10.0.0.${name#sftp}:/; s/sftp1/$name/" /usr/share/doc/flotilla/examples/flotilla.toml >"$work/$name/root/etc/flotilla/flotilla.toml"
done

say "ftp.md, steps 1 and 2, without the restart"
ftp_example() { awk -v wanted="$1" '/^```/ { inside = /sh$/ && ++seen == wanted; next } inside' "$here/../docs/ftp.md"; }
(cd "$work" && ftp_example 1 | sh -e 2>/dev/null) || fail "no certificate"
for name in "${machines[@]}"; do
  cp "$work"/ftp.{pem,key} "$work/$name/root/"
  ftp_example 2 | sed "/restart flotilla/d; s/5000/500$((${name#sftp} - 1))/g" | on "$name" sh -e || fail "$name: FTP's settings"
  # A container's /proc/sys is read-only, so the file is applied to its network namespace from here.
  at "$name" /lib/systemd/systemd-sysctl "$work/$name/root/etc/sysctl.d/ftp-ports.conf"
done
[ "$(on sftp1 cat /proc/sys/net/ipv4/ip_local_reserved_ports)" = 50000-50029 ] || fail "the passive ports are not reserved"

say "steps 3 and 4: a cluster"
start() { # Starts the service and waits until it serves.
  on "$1" timeout 60 systemctl enable --quiet --now flotilla || fail "$1 does not start"
  is_ready "$1" || fail "$1 has started and is not ready"
}
on sftp1 flotilla init --config /etc/flotilla/flotilla.toml 2>"$work/sftp1/init"
start sftp1
cp "$work/sftp1/root/var/lib/flotilla/data/admin.token" "$work/sftp1/root/var/lib/flotilla/data/identity/ca.pem" "$work/"
for name in sftp2 sftp3; do
  admin cluster token 2>/dev/null | on "$name" flotilla join - --config /etc/flotilla/flotilla.toml 2>"$work/$name/join"
  start "$name"
done
wait_for 30 "three voters" voters 3
for name in "${machines[@]}"; do on "$name" flotilla config check --config /etc/flotilla/flotilla.toml >/dev/null || fail "$name: config check"; done

say "steps 5 and 6: a balancer and a user"
cat "$work"/sftp1/root/usr/share/doc/flotilla/examples/{haproxy,ftp}.cfg >"$work/haproxy.cfg"
FLOTILLA_LB_SOCKET=$work/haproxy.sock ip netns exec "$tag-balancer" haproxy -db -f "$work/haproxy.cfg" >"$work/balancer.log" 2>&1 &
balancer=$!
ssh-keygen -q -t ed25519 -N '' -f "$work/alice"
admin user add alice --key-file "$work/alice.pub" --no-password --quota-size 50M >/dev/null 2>&1
head -c 3000000 /dev/urandom >"$work/one.bin"
wait_for 20 "the balancer serves" sftp_batch "put $work/one.bin"

say "ftp.md, step 4: FTPS on the ports 21 and 990"
echo a-long-password | admin user add bob --password-file - >/dev/null 2>&1 || fail "no user with a password"
cp "$work/one.bin" "$work/report.csv"
for scheme in ftp ftps; do
  upload=$(ftp_example 3 | sed "s/alice/bob:a-long-password/; s/ftp:/$scheme:/")
  (cd "$work" && at operator sh -c "$upload -sS --noproxy '*' --max-time 60") || fail "an upload to $scheme://"
  cmp "$work/report.csv" "$work/server/files/bob/report.csv" || fail "broken promise P5: the file has changed"
done

say "a reload, and one with a mistake"
on sftp1 systemctl reload flotilla || fail "a reload"
config=$work/sftp1/root/etc/flotilla/flotilla.toml
cp "$config" "$work/flotilla.toml"
sed -i 's/^\[sftp\]$/[sftp]\nmax_connections = 0/' "$config"
if on sftp1 systemctl reload flotilla 2>/dev/null; then fail "a reload with a mistake went well"; fi
is_state sftp1 active && is_ready sftp1 || fail "a reload with a mistake took the node down"
cat "$work/flotilla.toml" >"$config"
on sftp1 systemctl reload flotilla || fail "a reload behind one with a mistake"

say "power is cut on one machine"
cut_power sftp2
wait_for 20 "logins go on" sftp_batch "put $work/one.bin two.bin"
boot sftp2
mount_share sftp2
wait_for 60 "sftp2 serves again" is_state sftp2 active

say "power is cut on all machines; the share comes late, and so does the disk of one node's data"
has_tried_again() { on "$1" systemctl show --property=NRestarts --value flotilla | grep -q '[1-9]'; }
cut_power "${machines[@]}"
own=$work/sftp3/root/var/lib/flotilla
mv "$own/data" "$own/away"
boot "${machines[@]}"
wait_for 60 "sftp3 has tried again" has_tried_again sftp3
mv "$own/away" "$own/data"
for name in "${machines[@]}"; do
  wait_for 60 "$name says that its share is not there" says "$name" 'storage files: .*Is the share mounted'
  is_state "$name" activating || fail "$name: $(on "$name" systemctl is-active flotilla)"
done
mount_share "${machines[@]}"
for name in "${machines[@]}"; do wait_for 30 "$name serves with its storage" is_state "$name" active; done
wait_for 20 "files are there" sftp_batch "get two.bin $work/two.bin"
cmp "$work/one.bin" "$work/two.bin" || fail "broken promise P5: the file has changed"

say "the storage is full, and a node starts"
dd if=/dev/zero of="$work/server/filling" bs=1M status=none 2>/dev/null || true
if sftp_batch "put $work/one.bin three.bin" 2>/dev/null; then fail "broken promise P5: an upload to a full storage went well"; fi
on sftp1 timeout 60 systemctl restart flotilla || fail "a node does not start on a full storage: $(status sftp1)"
rm "$work/server/filling"
wait_for 20 "uploads go on" sftp_batch "put $work/one.bin three.bin"

say "a start without a quorum waits, and says so"
stop_on() { on "$1" systemctl stop flotilla; }
together stop_on
if on sftp1 timeout 5 systemctl start flotilla; then fail "broken promise P8: started without a quorum"; fi
says sftp1 "waiting for a quorum" || fail "says: $(status sftp1)"
on sftp2 timeout 60 systemctl start flotilla || fail "sftp2 does not start"
on sftp3 timeout 60 systemctl start flotilla || fail "sftp3 does not start"
wait_for 20 "sftp1 serves" is_state sftp1 active

say "an upgrade returns when the node serves"
install_again() { on "$1" apt-get install -y -qq --reinstall /root/flotilla.deb >"$work/$1/apt" 2>&1; }
before=$(on sftp3 systemctl show --property=MainPID --value flotilla)
install_again sftp3 && is_ready sftp3 || { cat "$work/sftp3/apt" >&2; fail "the upgrade of sftp3"; }
[ "$(on sftp3 systemctl show --property=MainPID --value flotilla)" != "$before" ] || fail "the old program still runs"

say "an upgrade fails, and restarts nothing, if the new program refuses the configuration"
before=$(on sftp3 systemctl show --property=MainPID --value flotilla)
on sftp3 sh -c 'mkdir -p /etc/flotilla/conf.d && printf "[admin]\nrevoke_as_sftpgo = false\n" >/etc/flotilla/conf.d/refused.toml'
if install_again sftp3; then fail "the upgrade has passed"; fi
grep -q admin.revoke_as_sftpgo "$work/sftp3/apt" || { cat "$work/sftp3/apt" >&2; fail "the key is not named"; }
[ "$(on sftp3 systemctl show --property=MainPID --value flotilla)" = "$before" ] || fail "the node was restarted"
on sftp3 rm /etc/flotilla/conf.d/refused.toml
on sftp3 dpkg --configure flotilla >/dev/null && is_ready sftp3 || fail "the corrected upgrade"

say "a removed node says so and takes no change"
admin cluster remove 3 >/dev/null 2>&1
wait_for 20 "sftp3 says that it was removed" says sftp3 "node 3 was removed"
there() { on sftp3 flotilla --endpoint unix:/var/lib/flotilla/data/admin.sock "$@" >"$work/sftp3/told" 2>&1; }
if there user remove alice; then fail "broken promise P8: a removed node took a change"; fi
grep -q "node 3 was removed" "$work/sftp3/told" || fail "it refuses with: $(cat "$work/sftp3/told")"
there cluster status || fail "it has no status: $(cat "$work/sftp3/told")"
grep -q "node 3 was removed" "$work/sftp3/told" || fail "its status says: $(cat "$work/sftp3/told")"

say "the package goes, the data stays"
on sftp3 apt-get remove -y -qq flotilla >"$work/sftp3/apt" 2>&1 || fail "apt remove: $(cat "$work/sftp3/apt")"
left=$(find "$work/sftp3/root/etc/systemd" -name 'flotilla*')
[ -z "$left" ] || fail "left behind: $left"
[ -e "$work/sftp3/root/var/lib/flotilla/data/identity/node.key" ] || fail "broken promise: the data is gone"
for name in sftp1 sftp2; do
  complaints=$(on "$name" journalctl --no-pager -q -b _PID=1 -p warning | grep -i flotilla | grep -vE 'Failed with result|Reload failed|status=1/FAILURE' || true)
  [ -z "$complaints" ] || fail "$name: systemd complains: $complaints"
done
say "root recovers a survivor, and restores a backup: the service can read both"
of_service() { # MACHINE
  local others; others=$(on "$1" find /var/lib/flotilla ! -user flotilla)
  [ -z "$others" ] || fail "$1: not the service's: $others"
}
admin backup save "$work/state.backup" 2>/dev/null >&2 || fail "no backup"
cut_power sftp2
on sftp1 systemctl stop flotilla
on sftp1 flotilla cluster recover --config /etc/flotilla/flotilla.toml --others-are-lost 2>"$work/sftp1/recover" || fail "$(cat "$work/sftp1/recover")"
of_service sftp1
start sftp1
on sftp1 systemctl stop flotilla
rm "$work/server/files/.flotilla/marker"
boot sftp2
mount_share sftp2
on sftp2 systemctl stop flotilla
rm -r "$work/sftp2/root/var/lib/flotilla/data"
install -m 600 "$work/state.backup" "$work/sftp2/root/root/state.backup"
on sftp2 flotilla backup restore /root/state.backup --config /etc/flotilla/flotilla.toml 2>"$work/sftp2/restore" || fail "$(cat "$work/sftp2/restore")"
of_service sftp2
start sftp2
on sftp2 flotilla user show alice >/dev/null || fail "the restored node does not know alice"

say "subsystem.md: a system user's home"
on sftp2 useradd --create-home --key HOME_MODE=0700 carol
on sftp2 install -D -m 644 /usr/share/doc/flotilla/examples/home.conf /etc/systemd/system/flotilla.service.d/home.conf
printf '[subsystem]\n[[storage]]\nname = "home"\npath = "/home"\n' >>"$work/sftp2/root/etc/flotilla/flotilla.toml"
on sftp2 systemctl daemon-reload
on sftp2 timeout 60 systemctl restart flotilla || fail "the node does not start with /home"
sftp -q -b - -D "nsenter --target ${leader[sftp2]} --all runuser -u carol -- flotilla subsystem -c /etc/flotilla" \
  <<<"put $work/one.bin" >/dev/null || fail "an upload into /home"
[ "$(on sftp2 stat -c %U:%s /home/carol/one.bin)" = carol:3000000 ] || fail "the file is not its user's"
say "done"
