#!/usr/bin/env bash
# image.sh FOLDER: makes the machines' disk, kernel, initramfs and SSH key from the host's Debian release, unless they exist.
set -euo pipefail
image=$1
work=$image/build
root=$work/root

make_root() {
  local unit sources=/etc/apt/sources.list.d/debian.sources
  [ -e $sources ] || sources=/etc/apt/sources.list
  mmdebstrap --quiet --variant=apt --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/locale/*' \
    --include=systemd-sysv,kmod,busybox-static,netbase,openssh-server,nfs-kernel-server,acl,samba,cifs-utils,strace,iproute2 \
    "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$root" "$sources"
  install -D -m 600 "$image/key.pub" "$root/root/.ssh/authorized_keys"

  # NFS 4 tells clients apart by their host names, which come from the kernel's command line.
  rm -f "$root"/etc/{hostname,resolv.conf}
  printf '%s\n' '127.0.0.1 localhost' '10.0.0.1 n1' '10.0.0.2 n2' '10.0.0.3 n3' '10.0.0.5 nas' >"$root/etc/hosts"

  # Emulation is slow, so a machine starts only what it needs.
  rm -f "$root"/etc/systemd/system/timers.target.wants/*
  rm -f "$root"/etc/systemd/system/multi-user.target.wants/{nfs-server,smbd,nmbd,samba-ad-dc,e2scrub_reap}.service
  for unit in getty.target serial-getty@.service nfs-blkmap.service; do
    ln -sf /dev/null "$root/etc/systemd/system/$unit"
  done
  echo DefaultTimeoutStartSec=600 >>"$root/etc/systemd/system.conf"
}

unpack_kernel() {
  local package
  package=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ { print $2 }')
  (cd "$work" && apt-get -qq download "$package")
  dpkg-deb --fsys-tarfile "$work"/linux-image*.deb | tar -x --keep-directory-symlink -C "$root"

  version=$(ls "$root/lib/modules")
  chroot "$root" depmod "$version"
  mv "$root/boot/vmlinuz-$version" "$image/kernel"
}

# The initramfs sets the address that the kernel's command line names, and mounts the disk.
make_initramfs() {
  local module modules folder=$work/initramfs
  mkdir -p "$folder"/{dev,new}
  cp "$root/bin/busybox" "$folder/"
  echo '#!/busybox sh' >"$folder/init"
  chmod +x "$folder/init"

  modules=$(chroot "$root" modprobe -S "$version" -a --show-depends virtio_pci virtio_blk virtio_net |
    awk '$1 == "insmod" && !seen[$2]++ { print $2 }')
  for module in $modules; do
    cp "$root$module" "$folder/"
    echo "/busybox insmod /${module##*/}" >>"$folder/init"
  done

  cat >>"$folder/init" <<'INIT'
/busybox ip addr add $address/24 dev eth0
/busybox ip link set eth0 up
/busybox mount -t devtmpfs dev /dev
/busybox mount -t ext4 /dev/vda /new
exec /busybox switch_root /new /sbin/init
INIT
  (cd "$folder" && find . | ./busybox cpio -o -H newc) >"$image/initramfs"
}

if ! type qemu-system-x86_64 mmdebstrap mke2fs >/dev/null 2>&1; then
  apt-get -qq update
  DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends qemu-system-x86 mmdebstrap e2fsprogs >/dev/null
fi
[ ! -e "$image/disk" ] || exit 0

echo "making the machines' image in $image"
rm -rf --one-file-system "$work"
mkdir -p "$work"
[ -e "$image/key" ] || ssh-keygen -q -t ed25519 -N '' -f "$image/key"
make_root
unpack_kernel
make_initramfs
mke2fs -q -t ext4 -d "$root" "$work/disk" 4G >/dev/null
mv "$work/disk" "$image/disk"
rm -rf --one-file-system "$work"
