#!/usr/bin/env bash
# time-portal.sh PROGRAM: moves 1 GiB with curl through the portal and over FTPS in turn, and prints the seconds.
# One node serves both with the same certificate, and its files are on tmpfs.
set -euo pipefail
lab=$(mktemp -d -p /dev/shm)
mkdir -p "$lab/node1/conf.d"
echo "portal.tls = { certificate_file = '$lab/ftps.pem', key_file = '$lab/ftps.key' }" >"$lab/node1/conf.d/tls.toml"
"$1" dev --nodes 1 --portal --dir "$lab" >"$lab.log" &
trap 'kill $!; wait $! || true; rm -r "$lab" "$lab.log"' EXIT
timeout 60 sh -c "until grep -q '^ready' '$lab.log'; do sleep 0.2; done"
head -c 1G /dev/urandom >"$lab/source"
ftps=$(grep -o 'ftp://[0-9.:]*' "$lab.log")
https=https://$(grep -oP '^portal: +http://\K[0-9.:]*' "$lab.log")/files

seconds() {
  curl -sS --fail --noproxy '*' --ssl-reqd --cacert "$lab/ftps.pem" -u "demo:$(cat "$lab/demo.password")" \
    -o /dev/null -w '%{time_total}' "$@"
}
for round in 1 2 3; do
  for base in "$ftps" "$https"; do
    echo "round $round, ${base%%:*}: up $(seconds -T "$lab/source" "$base/large"), down $(seconds "$base/large")"
    cmp "$lab/source" "$lab/files/demo/large"
    rm "$lab/files/demo/large"
  done
done
