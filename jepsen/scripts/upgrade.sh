#!/usr/bin/env bash
# upgrade.sh OLD_BIN NEW_BIN: upgrades three nodes on loopback one by one, with uploads before, between and after.
# Needs jq and curl. OLD_BIN must be below feature level 9, like 6aaa48e.
set -Eeuo pipefail
old=$(realpath "$1") new=$(realpath "$2") base=${BASE_PORT:-9400} pids=()
cd "$(mktemp -d /tmp/flotilla-upgrade-XXXX)"
trap 'echo "failed: $BASH_COMMAND; see $PWD" >&2' ERR
trap 'kill -9 $(jobs -p) 2>/dev/null || true' EXIT
soon() { local end=$((SECONDS + 90)); until "$@" >/dev/null 2>&1; do ((SECONDS < end)) || { "$@"; return; }; sleep 0.2; done; }
url() { echo "http://127.0.0.1:$((base + 10 + $1))"; }
cli() { "$1" --endpoint "$(url "$2")" --token-file token "${@:3}"; }
rest() { curl -fsS -H "Authorization: Bearer $(cat token)" "$(url 1)/api/v2/$1" "${@:2}"; }
holds() { "${@:2}" | jq -e "$1"; }
serve() { "$1" serve --config "$PWD/$2/flotilla.toml" >>"$2/log" 2>&1 & pids[$2]=$!; soon curl -fsS "$(url "$2")/readyz"; }
upload() {
  for n in 1 2 3; do
    soon curl -fsS "$(url $n)/readyz"
    printf '%s\n' /"$1-$n"-{1..10} | tee -a uploaded | sed 's/^/@put key.pub /' |
      sftp -q -F /dev/null -i key -oIdentitiesOnly=yes -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -b - -P $((base + n)) partner@127.0.0.1
  done
  # An old node may lose the events that still wait when it stops.
  soon holds "map(select(.kind == \"upload\")) | length >= $(wc -l <uploaded)" cli "$old" 1 events --user partner -o json
}

mkdir files 1 2 3; ssh-keygen -q -t ed25519 -N '' -f key
for node in 1 2 3; do
  own=(--config "$PWD/$node/flotilla.toml" --data "$PWD/$node/data" --name "m$node" --storage "files=$PWD/files"
    --sftp 127.0.0.1:$((base + node)) --admin 127.0.0.1:$((base + 10 + node)) --peer 127.0.0.1:$((base + 20 + node)))
  if ((node == 1)); then "$old" init --token-out token "${own[@]}"; else "$old" join "$(cli "$old" 1 cluster token)" "${own[@]}"; fi
  # Early snapshots make the new program start its archive from the state's window.
  FLOTILLA_RAFT__SNAPSHOT_ENTRIES=20 serve "$old" $node
done
soon holds '[.nodes[] | select(.role == "leader" or .role == "voter")] | length == 3' rest cluster
# The old program stores this group and ignores it. The partner's uploads show that the new one does so too.
rest loaddata --json @- <<JSON
{"version": 16, "folders": [{"name": "shared", "mapped_path": "$PWD/files/shared"}],
 "groups": [{"name": "readers", "user_settings": {"home_dir": "$PWD/files/readers/%username%", "permissions": {"/": ["list"]}},
             "virtual_folders": [{"name": "shared", "virtual_path": "/shared", "quota_size": 1000}]}],
 "users": [{"username": "partner", "status": 1, "public_keys": ["$(cat key.pub)"], "permissions": {"/": ["*"]},
            "groups": [{"name": "readers", "type": 1}]}]}
JSON
for node in 2 3 1; do
  upload before$node
  holds 'all(.details.key == null)' cli "$old" 2 events --user partner -o json
  kill "${pids[node]}"; wait "${pids[node]}"
  serve "$new" $node
  # What the old nodes can serve is still taken, and the rest is refused.
  soon cli "$new" $node user update partner --description "node $node is new"
  cli "$new" $node group add "label$node"
  if ((node != 1)) && cli "$new" $node user update partner --file-patterns '/=!*'; then false; fi
done
upload after
[ "$(find files/partner -type f | wc -l)" = "$(wc -l <uploaded)" ]

# Only feature level 9 names a login's key.
holds '.[0].details.key' cli "$new" 1 events --kind session_opened --newest-first -o json
last=$(rest 'events?limit=1' | jq .last)
head=$last:$(rest "events?since=$((last - 1))" | jq -r '.events[0].hash')
for node in 1 2 3; do
  cli "$new" $node events --kind upload --status ok -o json | jq -r '.[].object_name' | sort | diff - <(sort uploaded)
  soon holds ".first == 1 and .last >= $last" "$new" events verify $node/data --head "$head" -o json
done
cli "$new" 1 group activate readers
holds '.effective | .permissions["/"] == ["list"] and .virtual_folders[0].quota_size == 1000' rest users/partner
if grep -E 'panicked at|archive is damaged' ?/log; then exit 1; fi
echo "$(wc -l <uploaded) uploads have one event each; three archives agree through $head; see $PWD"
