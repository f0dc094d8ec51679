#!/usr/bin/env bash
# bed.sh TOOLS COMMAND...: runs a command in the network of the virtual machines. See README.md.
# bed.sh TOOLS off: removes the machines that KEEP=1 has left.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
TOOLS=$(realpath "$1")

[ "$(id -u)" = 0 ] || { echo "the tests of shares need root" >&2; exit 1; }
export SHARES_IMAGE=${XDG_CACHE_HOME:-$HOME/.cache}/flotilla-shares SHARES_BED=$TOOLS/shares${BED:+-$BED}
network=flotilla-shares-$(cksum <<<"$SHARES_BED" | cut -d' ' -f1)
mkdir -p "$SHARES_BED"
exec 9>"$SHARES_BED/lock"
flock --nonblock 9 || { echo "another run uses $SHARES_BED: name another one with BED=NAME" >&2; exit 1; }

signal_all() { ip netns pids "$network" | xargs --no-run-if-empty kill "-$1" || true; }
switch_off() {
  if [ -e "/run/netns/$network" ]; then
    signal_all KILL
    ip netns delete "$network"
  fi
  rm -f "$SHARES_BED"/*.{disk,pid,ssh}
}
[ "$2" != off ] || { switch_off; exit; }

"$here/image.sh" "$SHARES_IMAGE"
if [ -n "${KEEP:-}" ]; then trap 'signal_all STOP' EXIT; else trap switch_off EXIT; fi

if [ ! -e "/run/netns/$network" ]; then
  switch_off
  ip netns add "$network"
  # Clients send from the first address, and the balancer from the second.
  ip -netns "$network" -batch - <<'NETWORK'
link set lo up
link add lan address 52:54:00:00:00:10 up type bridge
address add 10.0.0.20/24 dev lan
address add 10.0.0.10/24 dev lan
NETWORK
fi
signal_all CONT
ip netns exec "$network" "${@:2}" 9>&-
