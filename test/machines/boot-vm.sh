#!/usr/bin/env bash
# boot-vm.sh CACHE DIR GROUP LAB NAME MAC: like boot-container.sh, but runs a virtual machine with Debian's kernel.
set -euo pipefail
cache=$1 dir=$2 group=$3 lab=$4 name=$5 mac=$6

for hierarchy in $(findmnt -rn -t cgroup,cgroup2 -o TARGET); do echo $$ >"$hierarchy$group/cgroup.procs"; done

if [ ! -e "$dir/disk" ]; then
  echo '/dev/vda / ext4 defaults 0 1' >"$dir/upper/etc/fstab"
  unshare --mount sh -ec '
    mount -t overlay overlay -o "lowerdir=$0/root,upperdir=$1/upper,workdir=$1/work" "$1/root"
    mount --bind "$0/packages" "$1/root/srv/packages"
    mkfs.ext4 -q -d "$1/root" "$1/disk" 20G' "$cache" "$dir"
  ip -n "$lab" tuntap add dev "$name" mode tap
  ip -n "$lab" link set dev "$name" master switch up
fi

# With -icount the guest's clock counts its instructions, so no timeout fires in it, however slow the emulation is. Its
# only link leads to the lab's switch.
exec nsenter --net="/run/netns/$lab" qemu-system-x86_64 -M pc -nodefaults -no-reboot -display none \
  -accel tcg,tb-size=1024 -cpu Westmere -icount shift=0,sleep=on -smp 1 -m 3G -serial stdio \
  -kernel "$cache/root/vmlinuz" -initrd "$cache/root/boot/initrd" \
  -append 'root=/dev/vda rw console=ttyS0 net.ifnames=0 mitigations=off quiet' \
  -drive "file=$dir/disk,format=raw,if=virtio" -device virtio-rng-pci \
  -nic "tap,ifname=$name,script=no,downscript=no,model=virtio-net-pci,mac=$mac"
