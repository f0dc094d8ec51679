#!/usr/bin/env bash
# upgrade.sh OLD_BIN NEW_BIN: upgrades three nodes on loopback one by one, while OpenSSH and curl upload through all.
# OLD_BIN is the previous release. Needs jq and curl.
set -Eeuo pipefail
old=$(realpath "$1") new=$(realpath "$2") base=${BASE_PORT:-9400} pids=()
if cmp -s "$old" "$new"; then echo "both programs are the same" >&2; exit 2; fi
cd "$(mktemp -d /tmp/flotilla-upgrade-XXXX)"
trap 'echo "failed: $BASH_COMMAND; see $PWD" >&2' ERR
trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT
soon() { local end=$((SECONDS + 90)); until "$@" >/dev/null 2>&1; do ((SECONDS < end)) || { "$@"; return; }; sleep 0.2; done; }
url() { echo "http://127.0.0.1:$((base + 10 + $1))"; }
cli() { "$1" --endpoint "$(url "$2")" --token-file token "${@:3}"; }
rest() { curl -fsS -H "Authorization: Bearer $(cat token)" "$(url 1)/api/v2/$1" "${@:2}"; }
holds() { "${@:2}" | jq -e "$1"; }
serve() { "$1" serve --config "$PWD/$2/flotilla.toml" >>"$2/log" 2>&1 & pids[$2]=$!; soon curl -fsS "$(url "$2")/readyz"; }
sftp_options=(-q -F /dev/null -i key -oIdentitiesOnly=yes -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -b -)
upload() {
  for n in 1 2 3; do
    soon curl -fsS "$(url $n)/readyz"
    printf '%s\n' /"$1-$n"-{1..10} | tee -a uploaded | sed 's/^/@put key.pub /' |
      sftp "${sftp_options[@]}" -P $((base + n)) partner@127.0.0.1
  done
  # An old node may lose the events that still wait when it stops.
  soon holds "map(select(.kind == \"upload\")) | length >= $(wc -l <uploaded)" cli "$old" 1 events --user partner -o json
}

# traffic CLIENT: uploads new files through the nodes in turn, until the file `stop` exists. It lists the acknowledged ones.
traffic() {
  local number=0 name port restarting
  until [ -e stop ]; do
    name=$1-$((++number))
    port=$((base + 1 + number % 3))
    head -c $((RANDOM * 8)) /dev/urandom >"sent/$name"

    restarting=$(cat restarting)
    if "put_by_$1" "sent/$name" $port 2>>refused; then
      echo "/$name" >>"acknowledged-$1"
    elif [[ $restarting$(cat restarting) != *$port* ]]; then
      echo "$name failed at a node that was not restarting" >>outages
    fi
  done
}
put_by_curl() { curl -sS --insecure --key key --pubkey key.pub -T "$1" "sftp://busy@127.0.0.1:$2/"; }
put_by_openssh() { sftp "${sftp_options[@]}" -P "$2" busy@127.0.0.1 <<<"@put $1"; }

await_traffic() { # Waits for ten more uploads of each client.
  for list in acknowledged-{curl,openssh}; do
    soon awk -v wanted=$(($(wc -l <"$list") + 10)) 'END { exit NR < wanted }' "$list"
  done
}

mkdir files sent 1 2 3; ssh-keygen -q -t ed25519 -N '' -f key
for node in 1 2 3; do
  own=(--config "$PWD/$node/flotilla.toml" --data "$PWD/$node/data" --name "m$node" --storage "files=$PWD/files"
    --sftp 127.0.0.1:$((base + node)) --admin 127.0.0.1:$((base + 10 + node)) --peer 127.0.0.1:$((base + 20 + node)))
  if ((node == 1)); then "$old" init --token-out token "${own[@]}"; else "$old" join "$(cli "$old" 1 cluster token)" "${own[@]}"; fi
  # Frequent snapshots make each program read the other's.
  FLOTILLA_RAFT__SNAPSHOT_ENTRIES=20 serve "$old" $node
done
soon holds '[.nodes[] | select(.role == "leader" or .role == "voter")] | length == 3' rest cluster
cli "$old" 1 user add busy --key-file key.pub --no-password --quota-size 10GiB --max-sessions 8
cli "$old" 1 user add partner --key-file key.pub --no-password

touch restarting outages acknowledged-{curl,openssh}
clients=()
for client in curl openssh; do
  traffic $client &
  clients+=($!)
done

for node in 2 3 1; do
  upload before$node
  echo $((base + node)) >restarting
  kill "${pids[node]}"; wait "${pids[node]}"
  await_traffic
  serve "$new" $node
  : >restarting
  soon cli "$new" $node user update partner --description "node $node is new"
  cli "$new" $node group add "label$node"
done
soon holds '.feature_level == ([.nodes[].feature_level] | max)' cli "$new" 1 cluster status -o json
await_traffic
touch stop
wait "${clients[@]}"

upload after
[ "$(find files/partner -type f | wc -l)" = "$(wc -l <uploaded)" ]

diff /dev/null outages
sort acknowledged-* >acknowledged
while read -r name; do
  cmp "sent$name" "files/busy$name"
done < <(cat acknowledged; find files/busy -type f -printf '/%P\n')
soon holds ".used_size == $(cat files/busy/* | wc -c)" cli "$new" 1 quota show busy -o json
cli "$new" 1 events --user busy --kind upload --status ok -o json | jq -r '.[].object_name' | grep -xFf acknowledged | sort | diff - acknowledged

holds '.[0].details.key' cli "$new" 1 events --kind session_opened --newest-first -o json
last=$(rest 'events?limit=1' | jq .last)
head=$last:$(rest "events?since=$((last - 1))" | jq -r '.events[0].hash')
for node in 1 2 3; do
  cli "$new" $node events --user partner --kind upload --status ok -o json | jq -r '.[].object_name' | sort | diff - <(sort uploaded)
  soon holds ".first == 1 and .last >= $last" "$new" events verify $node/data --head "$head" -o json
done
if grep -E 'panicked at|archive is damaged' ./?/log; then exit 1; fi
echo "$(wc -l <acknowledged) uploads were acknowledged during the upgrade, and all are whole"
echo "$(wc -l <uploaded) uploads have one event each; three archives agree through $head; see $PWD"
