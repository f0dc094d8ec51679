#!/bin/busybox sh
# The first process of the virtual machine of nfs.sh: an NFS server, three clients of it, and the tests on them.
/bin/busybox mkdir -p /proc /sys /dev /tmp /run /etc /export /var/lib/nfs/v4recovery
/bin/busybox --install -s /bin
export PATH=/bin HOME=/tmp
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
mount -t tmpfs -o mode=1777 tmp /tmp
echo 'root:x:0:0::/tmp:/bin/sh' >/etc/passwd
echo 'root:x:0:' >/etc/group
echo '127.0.0.1 localhost' >/etc/hosts
echo 'hosts: files' >/etc/nsswitch.conf
ip link set lo up
while read -r module; do insmod "/modules/$module" || echo "cannot load $module"; done </modules/order
# For whoever wants to look around: KERNEL_OPTIONS=shell nfs.sh
grep -qw shell /proc/cmdline && sh

mount -t ext4 /dev/vda /export
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -i -o rw,no_root_squash,no_subtree_check,fsid=0,insecure 127.0.0.1:/export
rpc.mountd -N 3
rpc.nfsd -N 3 -p 2049 -G 10 -L 10 8
# The server takes these clients for one and would hand it files to keep, which ends only when another machine asks for them.
echo 0 >/proc/sys/fs/leases-enable
clients=
for client in 1 2 3; do
    mkdir -p "/clients/$client"
    # Each with a memory of its own, as on machines of their own.
    mount.nfs 127.0.0.1:/ "/clients/$client" -o "$(cat /options),nosharecache" || poweroff -f
    clients=$clients:/clients/$client
done
grep ' nfs4 ' /proc/mounts

# Left out, since they ask for exact counts where NFS may count too much: names_are_bytes, …_counted_exactly (docs/file-systems.md).
# NFS has neither an exchange nor a rename that refuses to replace, so links must do: nothing is tried without them.
failed=0
export TMPDIR=/clients/1
flotilla-vfs --nocapture --test-threads 2 --skip without_hard_links conformance:: credits::of credits::a nothing_is_counted_short || failed=1
# Its client keeps a second name of what is still open, in staging: one test looks for none.
flotilla-session --test-threads 2 --skip while_staged quota:: || failed=1
export TMPDIR=/tmp FLOTILLA_SHARE_CLIENTS=${clients#:}
flotilla-jepsen --nocapture --test-threads 1 sizes_are names_that appends_from || failed=1
[ $failed = 0 ] && echo 'all tests passed on NFS'
poweroff -f
