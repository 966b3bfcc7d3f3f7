#!/usr/bin/env bash
# debian-root.sh [SUITE]: creates the files that test machines start from, unless they exist, and prints their folder:
#   root/      Debian with systemd and sshd, but without anything that Trireme needs
#   packages/  an apt repository, so that machines without a network can install packages
# Concurrent calls wait for each other.
set -euo pipefail

HERE=$(cd "$(dirname "$0")" && pwd)
SUITE=${1:-trixie}
ARCH=$(dpkg --print-architecture)
# What a provider's image contains.
INSTALLED=(systemd systemd-sysv systemd-resolved udev dbus kmod apparmor ca-certificates openssh-server sudo iproute2 procps curl)
# What Trireme installs, with dependencies.
AVAILABLE=(nftables iptables conntrack haproxy busybox-static libatomic1 slirp4netns rclone restic rsync wireguard-tools)
# Only the tests of the installation use another suite.
if [ "$SUITE" = trixie ]; then
  INSTALLED+=("linux-image-cloud-$ARCH" tiny-initramfs)
  # The first line is for TRIREME_RUNTIME=system.
  AVAILABLE+=(
    containerd runc containernetworking-plugins nats-server
    docker.io docker-cli docker-buildx docker-compose buildah ufw firewalld pebble openssl man-db nfs-kernel-server
    tcpdump wireguard-go
  )
fi

mkdir -p "$HERE/../../.tools/machines/$SUITE"
CACHE=$(cd "$HERE/../../.tools/machines/$SUITE" && pwd -P)
ROOT=$CACHE/root
MIRROR=$(cat /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources 2>/dev/null |
  grep -v '^#' | grep -oE 'https?://[^ ]+' | head -n 1 || true)

# in_root COMMAND...: runs a command in the root, with this machine's resolver. The mounts end with the command.
in_root() {
  unshare --mount --pid --fork sh -ec '
    mount -t proc proc "$0/proc"
    mount --rbind /dev "$0/dev"
    mount -t tmpfs tmpfs "$0/run"
    mkdir -p "$0/run/systemd/resolve"
    cp /etc/resolv.conf "$0/run/systemd/resolve/stub-resolv.conf"
    exec chroot "$0" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive "$@"' "$ROOT" "$@"
}

# online_apt ARGUMENT...: runs apt-get against Debian's mirror instead of the root's own repository.
online_apt() {
  in_root apt-get -q -y -o Dir::Etc::SourceList=/etc/apt/online.list -o Dir::State::Lists=/var/lib/apt/online \
    -o APT::Install-Recommends=false "$@"
}

create_root() {
  rm -rf --one-file-system "$ROOT"
  unshare --mount debootstrap --variant=minbase "$SUITE" "$ROOT" "$MIRROR"
  echo force-unsafe-io >"$ROOT/etc/dpkg/dpkg.cfg.d/unsafe-io"
  mv "$ROOT/etc/apt/sources.list" "$ROOT/etc/apt/online.list"
  echo 'deb [trusted=yes] file:/srv/packages ./' >"$ROOT/etc/apt/sources.list"
  mkdir -p "$ROOT/var/lib/apt/online/partial" "$ROOT/srv/packages"
  online_apt update
  online_apt install "${INSTALLED[@]}"
  online_apt clean
  in_root systemctl enable systemd-networkd
  # These timers would use the processor in the middle of a test.
  in_root systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer fstrim.timer
  # The package's own initramfs has the modules for the disk of this machine.
  if [ "$SUITE" = trixie ]; then
    in_root mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk,ext4,crc32c_generic \
      "$(ls "$ROOT/usr/lib/modules")"
  fi
  : >"$ROOT/etc/machine-id"
}

# Packages are stored uncompressed, because decompression is most of the time of an installation.
create_repository() {
  local archives=$ROOT/var/cache/apt/archives file name
  mkdir -p "$CACHE/packages"
  online_apt update
  online_apt install --download-only "${AVAILABLE[@]}"
  for file in "$archives"/*.deb; do
    name=$(dpkg-deb --show --showformat '${Package}' "$file").deb
    rm -rf "$CACHE/unpacked"
    dpkg-deb --raw-extract "$file" "$CACHE/unpacked"
    dpkg-deb --nocheck -Znone --build "$CACHE/unpacked" "$CACHE/packages/$name" >/dev/null
    dpkg-deb --field "$file"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' \
      "$name" "$(stat -c %s "$CACHE/packages/$name")" "$(sha256sum <"$CACHE/packages/$name" | cut -c1-64)"
  done >"$CACHE/packages/Packages"
  rm -rf "$CACHE/unpacked" "$ROOT"/var/lib/apt/{online,lists}/*_*
  online_apt clean
}

# once NAME KEY: runs the function NAME unless it has succeeded with this key.
once() {
  if [ "$(cat "$CACHE/$1.stamp" 2>/dev/null)" = "$2" ]; then return; fi
  trap 'tail -n 20 "$CACHE/log" >&3' EXIT
  "$1" >"$CACHE/log" 2>&1 9>&-
  trap - EXIT
  echo "$2" >"$CACHE/$1.stamp"
}

exec 3>&2 9>"$CACHE/lock"
flock 9
once create_root "$SUITE ${INSTALLED[*]}"
once create_repository "$SUITE ${INSTALLED[*]} ${AVAILABLE[*]}"
echo "$CACHE"
