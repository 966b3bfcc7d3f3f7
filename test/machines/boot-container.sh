#!/usr/bin/env bash
# boot-container.sh CACHE DIR GROUP LAB NAME MAC: runs systemd of a test machine as process 1 of new namespaces, on this
# machine's kernel, until it powers off. DIR keeps the machine's files, GROUP is its cgroup, LAB the network namespace
# of its switch.
set -euo pipefail
cache=$1 dir=$2 group=$3 lab=$4 name=$5 mac=$6
checkout=$(cd "$(dirname "$0")/../.." && pwd)
root=$dir/root
hierarchies=$(findmnt -rn -t cgroup,cgroup2 -o TARGET)

if [ $$ != 1 ]; then
  for hierarchy in $hierarchies; do echo $$ >"$hierarchy$group/cgroup.procs"; done
  exec unshare --pid --fork --kill-child --mount --net --uts --ipc --cgroup --propagation private "$0" "$@"
fi

# The kernel deletes the link of an earlier boot asynchronously.
ip -n "$lab" link del dev "$name" 2>/dev/null || true
# Without segmentation offload, the switch sees the true size of each frame.
ip link add eth0 address "$mac" gso_max_segs 1 type veth peer name "$name" netns "$lab"
nsenter --net="/run/netns/$lab" ip link set dev "$name" master switch up

mount -t overlay overlay -o "lowerdir=$cache/root,upperdir=$dir/upper,workdir=$dir/work" "$root"
# Container runtimes cannot keep their own overlays on an overlay.
[ -d "$dir/var" ] || cp -a "$cache/root/var" "$dir/var"
mount --bind "$dir/var" "$root/var"
mount --bind -o ro "$cache/packages" "$root/srv/packages"
# A folder that all machines of the lab mount, and that outlasts them.
mkdir -p "$root/srv/shared"
mount --bind "$dir/../shared" "$root/srv/shared"
mkdir -p "$root$checkout"
mount --bind -o ro "$checkout" "$root$checkout"

# Only the kernel settings of the machine's own network namespace are writable.
mount -t proc proc "$root/proc"
mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
mount --bind "$root/proc/sys/net" "$root/proc/sys/net"
mount -o remount,bind,rw "$root/proc/sys/net"
mount -t sysfs -o ro sysfs "$root/sys"
if [ "$hierarchies" = /sys/fs/cgroup ]; then
  mount --bind "/sys/fs/cgroup$group" "$root/sys/fs/cgroup"
else
  mount -t tmpfs -o mode=755 tmpfs "$root/sys/fs/cgroup"
  for hierarchy in $hierarchies; do
    mkdir "$root$hierarchy"
    mount --bind "$hierarchy$group" "$root$hierarchy"
  done
  find /sys/fs/cgroup -maxdepth 1 -type l -exec cp -P {} "$root/sys/fs/cgroup" \;
  # Keeps systemd from creating further hierarchies, which would be visible outside.
  mount -o remount,ro "$root/sys/fs/cgroup"
fi

mount -t tmpfs -o mode=755 tmpfs "$root/dev"
cp -a /dev/{null,zero,full,random,urandom,tty} "$root/dev"
mkdir "$root"/dev/{pts,shm,net}
mknod -m 666 "$root/dev/net/tun" c 10 200
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts "$root/dev/pts"
ln -s pts/ptmx "$root/dev/ptmx"

cd "$root"
pivot_root . mnt
hash -r
umount -l /mnt
mount --make-rshared /
masked=(systemd-{udevd,udev-trigger,sysctl,modules-load,binfmt,remount-fs}.service apparmor.service console-getty.service)
# A tmpfs would hide the checkout.
if [[ $checkout == /tmp/* ]]; then masked+=(tmp.mount); fi
exec setpriv --bounding-set -sys_module,-sys_time env -i container=other /usr/lib/systemd/systemd \
  SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 systemd.unified_cgroup_hierarchy=0 "${masked[@]/#/systemd.mask=}"
