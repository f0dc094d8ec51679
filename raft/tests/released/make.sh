#!/usr/bin/env bash
# Creates the data folders that `raft/src/store/format/released.rs` opens: make.sh PROGRAM ARCHIVE
# format-1.tar.gz comes from commit 75f60b4, level-7.tar.gz from 6aaa48e, level-10.tar.gz from 17e072e7,
# level-13.tar.gz from eddf019f (0.2.0), level-14.tar.gz from e67a54c6 (0.3.0), level-15.tar.gz from
# 78be0cab (0.4.0), and level-16.tar.gz from 0.5.0.
# Regenerate them only with those builds.
set -euo pipefail
flotilla=$1 archive=$2
lab=$(mktemp -d)
mkdir -p "$lab"/node{1,2,3}/conf.d
purging=$'snapshot_entries = 25\nkeep_entries = 5'
printf '[raft]\n%s\n' "$purging" > "$lab/node1/conf.d/raft.toml"
printf '[raft]\nstore = "redb"\n' > "$lab/node2/conf.d/raft.toml"
printf '[raft]\nstore = "redb"\n%s\n' "$purging" > "$lab/node3/conf.d/raft.toml"
exec 3< <(exec "$flotilla" dev --dir "$lab" --port-offset 700)
dev=$!
trap 'kill $dev 2>/dev/null || true; rm -rf "$lab"' EXIT
grep -q '^ready' <&3
FLOTILLA_TOKEN=$(cat "$lab/admin.token")
export FLOTILLA_TOKEN FLOTILLA_ENDPOINT=http://127.0.0.1:8780

ssh-keygen -q -t ed25519 -N '' -C '' -f "$lab/key"
add() { "$flotilla" user add "user$1" --no-password --key-file "$lab/key.pub" --max-sessions "$1" --quota-size 1MiB > /dev/null; }
add 1
head -c 1234 /dev/zero > "$lab/file"
sftp -q -b - -i "$lab/key" -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -P 2722 user1@127.0.0.1 <<< "put $lab/file"
for number in {2..30}; do add "$number"; done
"$flotilla" user remove user30
kill $dev
wait $dev || true

# Exclude the nodes' keys and the cluster key.
tar czf "$archive" -C "$lab" --owner 0 --group 0 --exclude identity --transform 's|node\(.\)/data|\1|' node{1,2,3}/data
