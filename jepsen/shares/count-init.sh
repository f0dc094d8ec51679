#!/bin/bash
# The first process of the machine that count.sh boots. Its kernel is both the NFS server and the client.
set -euo pipefail
export PATH=/usr/sbin:/usr/bin HOME=/root
[ $$ = 1 ] || { echo "only count.sh may run this" >&2; exit 1; }

FILES=50
NAMES=500
ROUND_TRIP_US=5000
# The user's home, as the server stores it. Checks there cause no requests.
STORED=/export/demo

mount_share() {
  mount -t proc proc /proc
  mount -t sysfs sys /sys
  mount -t devtmpfs dev /dev
  mount -t tmpfs tmp /tmp
  ip link set lo up
  modprobe -a nfsd nfsv4 sch_netem

  # Delegations would spare requests only while no other node uses a file.
  echo 0 >/proc/sys/fs/leases-enable
  mkdir -p /export /nfs /var/lib/nfs/v4recovery
  mount -t nfsd nfsd /proc/fs/nfsd
  exportfs -i -o rw,no_root_squash,no_subtree_check,fsid=0 127.0.0.1:/export
  rpc.mountd -N 3
  rpc.nfsd -N 3 --grace-time 10 8
  mount.nfs 127.0.0.1:/ /nfs -o vers=4.2,hard,lookupcache=none

  # This waits for the end of the grace period.
  touch /nfs/ready
  rm /nfs/ready
}

start_flotilla() {
  mkdir /tmp/server
  ln -s /nfs /tmp/server/files
  mkfifo /tmp/said
  flotilla dev --nodes 1 --dir /tmp/server >/tmp/said 2>/tmp/log &
  exec 3</tmp/said
  grep -qx ready <&3 || { cat /tmp/log; exit 1; }

  FLOTILLA_ENDPOINT=http://127.0.0.1:8080 FLOTILLA_TOKEN=$(cat /tmp/server/admin.token) \
    flotilla user update demo --quota-size 1GiB >/dev/null
  user=demo
}

start_sshd() {
  mkdir -p /run/sshd /tmp/server $STORED
  ssh-keygen -q -t ed25519 -N '' -f /tmp/server/demo.key
  cp /tmp/server/demo.key.pub /root/.ssh/authorized_keys
  /usr/sbin/sshd -f /dev/null -p 2022 -o 'Subsystem sftp internal-sftp -d /nfs/demo'
  user=root
}

# session COMMAND...: runs the commands in one session of OpenSSH's sftp.
session() {
  printf '%s\n' "$@" | sftp -q -b - -P 2022 -i /tmp/server/demo.key -c aes128-gcm@openssh.com -oConnectionAttempts=10 \
    -oKexAlgorithms=curve25519-sha256 -oStrictHostKeyChecking=no -oLogLevel=error "$user@127.0.0.1" >/tmp/printed
}

make_files() {
  for number in $(seq $FILES); do
    head -c 1024 /dev/urandom >"/tmp/sent/f$number"
  done
}

# count WORK COMMAND...: prints a session's requests for each file.
count() {
  cat /proc/self/mountstats >/tmp/before
  session "${@:2}"

  awk -v work="$1" -v files=$FILES '
    /^[ \t]+[A-Z_]+: / { each[$1] += (FNR == NR ? -$2 : $2) / files }
    END {
      for (request in each) {
        sum += each[request]
        if (each[request] >= 0.1) details = details sprintf(" %s%.1f", request, each[request])
      }
      printf "counted %s %.1f%s\n", work, sum, details
    }' /tmp/before /proc/self/mountstats
}

count_transfers() {
  local renames=() removals=()

  make_files
  session "mkdir in" "mkdir renamed" "put /tmp/sent/f1 first"
  count new "put /tmp/sent/* in/"
  diff -r /tmp/sent $STORED/in

  make_files
  count replace "put /tmp/sent/* in/"
  count down "get in/* /tmp/fetched"
  diff -r /tmp/sent /tmp/fetched

  for number in $(seq $FILES); do
    removals+=("rm in/f$number")
    renames+=("put /tmp/sent/f$number renamed/f$number.part" "rename renamed/f$number.part renamed/f$number")
  done
  count rename "${renames[@]}"
  diff -r /tmp/sent $STORED/renamed

  count remove "${removals[@]}"
  rmdir $STORED/in
}

listing_time_us() {
  local began=${EPOCHREALTIME/./}
  session "ls -1 out"
  echo $((${EPOCHREALTIME/./} - began))
}

# Lookups that overlap cost one wait together. So this prints the time that each name adds, in round trips.
count_listing() {
  local empty full

  session "mkdir out"
  tc qdisc add dev lo root netem delay $((ROUND_TRIP_US / 2))us
  empty=$(listing_time_us)

  seq -f "$STORED/out/f%g" $NAMES | xargs touch
  full=$(listing_time_us)
  [ "$(grep -c ^out/f /tmp/printed)" = $NAMES ]

  awk "BEGIN { printf \"counted list %.2f\n\", ($full - $empty) / $ROUND_TRIP_US / $NAMES }"
}

# The machine ends with this process, so the console must first send what it holds.
trap 'stty sane' EXIT

mount_share
if command -v flotilla >/dev/null; then start_flotilla; else start_sshd; fi
mkdir /tmp/sent /tmp/fetched
count_transfers
count_listing
echo finished
