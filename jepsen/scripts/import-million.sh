#!/usr/bin/env bash
# Times an import of many users from PostgreSQL into three nodes on loopback, the console's searches among them, a
# second run, and the undo. With CONSOLE_ONLY=1 it starts one node, and ends after the searches.
# Usage: import-million.sh PROGRAM [USERS]. Needs Debian's postgresql, python3 and time.
set -euo pipefail
# Start a temporary server. PGHOST, PGPORT, PGUSER and PGPASSWORD point to it.
[ -n "${WITH_POSTGRES:-}" ] || WITH_POSTGRES=1 exec pg_virtualenv -t "$0" "$@"
program=$(realpath "$1") users=${2:-1000000} work=$(mktemp -d)
scripts=$(dirname "$(realpath "$0")")
cd "$work"
"$program" dev --dir "$work/lab" --port-offset 17600 ${CONSOLE_ONLY:+--nodes 1} >dev.out &
dev=$!
trap 'kill $dev; wait $dev; rm -rf "$work"' EXIT

psql -qX <<SQL
CREATE TABLE accounts AS SELECT 'partner-' || md5(n::text) AS login, '\$2b\$10\$' || left(md5(n::text), 21) || '.' || left(md5('x' || n), 30) || '.' AS passwd,
  '/srv/sftp/' || md5(n::text) AS homedir, 1024 AS quota_mb, 2 AS max_sessions, true AS active FROM generate_series(1, $users) n
SQL
echo "postgres://$PGUSER:$PGPASSWORD@127.0.0.1:$PGPORT/$PGDATABASE" >old.url
timeout 60 sh -c 'until grep -qx ready dev.out; do sleep 0.2; done'
# shellcheck source=/dev/null
. lab/env

timed() { /usr/bin/time -f "== $1: %e s, the tool at most %M KiB" "$program" import "${@:2}" | grep -v '^[0-9]' || [ "${PIPESTATUS[0]}" = 0 ]; }
plan=(sql --url-file old.url --table accounts --home "/srv/sftp=$work/lab/files")
timed plan "${plan[@]}"
du -h old.plan
timed apply apply old.plan
sed -n 's/^node .* pid \([0-9]*\).*/\1/p' dev.out | while read -r pid; do grep -h 'VmRSS\|VmHWM' "/proc/$pid/status" | xargs; done
"$scripts/time-console.py" "$(awk '$1 == "console:" { print $2 }' dev.out)" lab/admin.password
[ -z "${CONSOLE_ONLY:-}" ] || exit 0
# Changing a sixteenth of the users triggers another snapshot of all users.
psql -qXc "UPDATE accounts SET max_sessions = 3 WHERE login LIKE 'partner-0%'"
timed "second run" "${plan[@]}" --apply
timed undo undo old --all
grep -h snapshot_written lab/node1/node.log
echo "warnings of the nodes:"
grep -hi '"level":"\(warn\|error\)' lab/node*/node.log | grep -o '"message":"[^"]*"' | sort | uniq -c || true
