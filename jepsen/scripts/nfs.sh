#!/bin/sh
# Runs the storage and quota tests on real NFS. The server and clients run on Debian's kernel in a small virtual
# machine, because the host's kernel may have neither. Needs root on Debian, but not KVM. Debian packages are unpacked
# under target/, not installed.
#
# Usage: nfs.sh [MOUNT OPTIONS]. Set ACCEL=kvm if KVM is available.
set -eu
options=${1:-vers=4.2,hard,lookupcache=none}
here=$(cd "$(dirname "$0")/../.." && pwd)
work=$here/target/nfs
tools=$work/tools
root=$work/root
mkdir -p "$work/archives/partial"

# The programs that `make test` builds, stripped of debug information.
built() {
    ${CARGO:-cargo} test --workspace --no-run --message-format json-render-diagnostics |
        sed -n "/#$1@/s/.*\"executable\":\"\([^\"]*\/it-[^\"]*\)\".*/\1/p"
}
cd "$here"
tests='flotilla-vfs flotilla-session flotilla-jepsen'
for test in $tests; do strip -g -o "$work/$test" "$(built $test)"; done

if [ ! -d "$tools" ]; then
    kernel=$(apt-cache depends linux-image-amd64 | awk '/Depends: linux-image/ { print $2; exit }')
    (cd "$work/archives" && apt-get download "$kernel")
    apt-get install -y --download-only --no-install-recommends -o "Dir::Cache::archives=$work/archives" \
        qemu-system-x86 nfs-kernel-server busybox-static cpio kmod
    for package in "$work"/archives/*.deb; do dpkg-deb -x "$package" "$tools.part"; done
    # The package's own links point to /bin.
    for command in depmod modprobe; do ln -sf kmod "$tools.part/bin/$command"; done
    mv "$tools.part" "$tools"
fi
export PATH="$PATH:/usr/sbin:/sbin:$tools/usr/bin:$tools/bin:$tools/usr/sbin:$tools/sbin"
export LD_LIBRARY_PATH="$tools/usr/lib/x86_64-linux-gnu:$tools/lib/x86_64-linux-gnu"
version=$(ls "$tools/lib/modules")
depmod -b "$tools" "$version"

# Copies a program and its shared libraries.
take() {
    cp -L "$1" "$root/bin/"
    for library in $(ldd "$1" 2>/dev/null | grep -o '/[^ )]*'); do cp -Lu "$library" "$root/lib/"; done
}
rm -rf "$root" && mkdir -p "$root/bin" "$root/lib" "$root/modules" && ln -s lib "$root/lib64"
for program in busybox rpc.nfsd rpc.mountd exportfs mount.nfs; do take "$(command -v "$program")"; done
for test in $tests; do take "$work/$test"; done

# Modules in the order in which they must be loaded.
for module in virtio_pci virtio_blk ext4 nfsd nfsv4; do
    modprobe -d "$tools" -S "$version" --show-depends "$module"
done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' >"$work/modules"
while read -r module; do
    cp "$module" "$root/modules/"
    basename "$module"
done <"$work/modules" >"$root/modules/order"

cp "$here/jepsen/scripts/nfs-init.sh" "$root/init"
echo "$options" >"$root/options"
(cd "$root" && find . | cpio -o -H newc --quiet) >"$work/initramfs"
rm -f "$work/disk" && truncate -s 2G "$work/disk" && mke2fs -q -t ext4 "$work/disk"

timeout "${LIMIT:-1500}" qemu-system-x86_64 -L "$tools/usr/share/qemu" -accel "${ACCEL:-tcg,thread=multi}" -cpu max -smp 2 -m 3G \
    -nographic -no-reboot -nic none -kernel "$tools/boot/vmlinuz-$version" -initrd "$work/initramfs" \
    -append "console=ttyS0 quiet panic=-1 ${KERNEL_OPTIONS:-}" \
    -drive "file=$work/disk,format=raw,if=virtio,cache=unsafe" | tee "$work/log"
grep -q '^all tests passed on NFS' "$work/log"
