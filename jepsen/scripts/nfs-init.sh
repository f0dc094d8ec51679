#!/bin/busybox sh
# The init process of the virtual machine of nfs.sh. Starts an NFS server, mounts three clients and runs the tests.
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
# For a debugging shell: KERNEL_OPTIONS=shell nfs.sh
grep -qw shell /proc/cmdline && sh

mount -t ext4 /dev/vda /export
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -i -o rw,no_root_squash,no_subtree_check,fsid=0,insecure 127.0.0.1:/export
rpc.mountd -N 3
rpc.nfsd -N 3 -p 2049 -G 10 -L 10 8
# Disable delegations. The server sees these clients as one machine, and only recalls a delegation for another machine.
echo 0 >/proc/sys/fs/leases-enable
clients=
for client in 1 2 3; do
    mkdir -p "/clients/$client"
    # Each client gets its own cache, as it would on a separate machine.
    mount.nfs 127.0.0.1:/ "/clients/$client" -o "$(cat /options),nosharecache" || poweroff -f
    clients=$clients:/clients/$client
done
grep ' nfs4 ' /proc/mounts

# The tests names_are_bytes and …_counted_exactly are left out: they need exact counts, and NFS may overcount
# (docs/file-systems.md). The tests without hard links are skipped too. NFS needs links, because it has neither an
# exchange nor a rename that refuses to replace.
failed=0
export TMPDIR=/clients/1
flotilla-vfs --nocapture --test-threads 2 --skip without_hard_links conformance:: credits::of credits::a nothing_is_counted_short || failed=1
# The NFS client keeps a second name in staging for a file that is still open. The skipped test expects none.
flotilla-session --test-threads 2 --skip while_staged quota:: || failed=1
export TMPDIR=/tmp FLOTILLA_SHARE_CLIENTS=${clients#:}
flotilla-jepsen --nocapture --test-threads 1 sizes_are names_that appends_from || failed=1
[ $failed = 0 ] && echo 'all tests passed on NFS'
poweroff -f
