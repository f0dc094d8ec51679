#!/usr/bin/env bash
# count.sh [PROGRAM]: counts the NFS requests that small files cost a node, or sshd if no program is named.
# Each line has a kind of work, its count for one file, and the requests by name. It needs root on Debian, but no KVM.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
image=${XDG_CACHE_HOME:-$HOME/.cache}/flotilla-shares

[ "$(id -u)" = 0 ] || { echo "counting NFS requests needs root" >&2; exit 1; }
"$here/image.sh" "$image" >&2

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp --sparse=always "$image/disk" "$work/disk"
install "$here/count-init.sh" "$work/init"
[ $# = 0 ] || strip -o "$work/flotilla" "$1"
cd "$work"

for file in init ${1:+flotilla}; do
  printf '%s\n' 'cd /usr/sbin' "rm $file" "write $file $file" | debugfs -w disk >/dev/null 2>&1
done

# The machine's clock counts instructions, so a busy host neither ends the lease nor adds periodic requests.
timeout 1800 qemu-system-x86_64 -accel tcg -icount shift=0,sleep=off -m 2G -nodefaults -display none -no-reboot \
  -cpu qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand -serial file:console \
  -kernel "$image/kernel" -initrd "$image/initramfs" -drive file=disk,format=raw,if=virtio,cache=unsafe \
  -append "console=ttyS0 loglevel=0 panic=-1 mitigations=off cryptomgr.notests" </dev/null

if ! grep -q '^finished' console; then
  tail -n 20 console >&2
  exit 1
fi
tr -d '\r' <console | sed -n 's/^counted //p'
