#!/usr/bin/env bash
# debian-root.sh SUITE MAJOR FOLDER: installs PostgreSQL in a new Debian root, and packs it as FOLDER/root.tar.
# The user, the locale and the folders are those of the official image. Does nothing if this script has done so before.
set -euo pipefail

SUITE=$1
MAJOR=$2
mkdir -p "$3"
FOLDER=$(cd "$3" && pwd -P)
ROOT=$FOLDER/root
MIRROR=$(cat /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources 2>/dev/null |
  grep -v '^#' | grep -oE 'https?://[^ ]+' | head -n 1 || true)

# in_root COMMAND...: runs a command in the root. The mounts end with the command.
in_root() {
  unshare --mount --pid --fork sh -ec '
    mount -t proc proc "$0/proc"
    mount --rbind /dev "$0/dev"
    exec chroot "$0" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive "$@"' "$ROOT" "$@"
}

create_root() {
  rm -rf --one-file-system "$ROOT"
  unshare --mount debootstrap --variant=minbase "$SUITE" "$ROOT" "$MIRROR"
  # The JIT compiler would double the size of the image.
  printf '%s\n' force-unsafe-io path-exclude={'/usr/lib/*/lib'{LLVM,z3}'*','/usr/lib/postgresql/*/lib/'{bitcode,llvmjit}'*'} \
    >"$ROOT/etc/dpkg/dpkg.cfg.d/image"
  mkdir -p "$ROOT/etc/postgresql-common" "$ROOT/docker-entrypoint-initdb.d"
  echo 'create_main_cluster = false' >"$ROOT/etc/postgresql-common/createcluster.conf"
  echo 'en_US.UTF-8 UTF-8' >"$ROOT/etc/locale.gen"
  in_root groupadd --system --gid 999 postgres
  in_root useradd --system --gid 999 --uid 999 --home-dir /var/lib/postgresql --shell /bin/bash postgres
  in_root apt-get install -q -y --no-install-recommends -o Dpkg::Options::=--force-confold \
    "postgresql-$MAJOR" gosu libnss-wrapper locales
  in_root install -d -o postgres -g postgres -m 1777 /var/lib/postgresql
  in_root install -d -o postgres -g postgres -m 3777 /var/run/postgresql
  if [ "$MAJOR" -lt 18 ]; then in_root install -d -o postgres -g postgres -m 1777 /var/lib/postgresql/data; fi
  printf '%s\n' "listen_addresses = '*'" >>"$ROOT/usr/share/postgresql/$MAJOR/postgresql.conf.sample"
}

pack_root() {
  local omitted=('./usr/share/'{doc,man,info,locale,i18n,perl}'/*' './usr/lib/*/perl/*' './var/'{cache,lib/apt,log}'/*' './dev/*')
  tar --create --numeric-owner --file "$FOLDER/root.tar" --directory "$ROOT" "${omitted[@]/#/--exclude=}" .
  rm -rf --one-file-system "$ROOT"
}

exec 3>&2 9>"$FOLDER/lock"
flock 9
KEY="$SUITE $(cksum <"$0")"
if [ "$(cat "$FOLDER/stamp" 2>/dev/null)" = "$KEY" ]; then exit; fi
rm -f "$FOLDER/stamp"
trap 'tail -n 20 "$FOLDER/log" >&3' EXIT
{
  create_root
  pack_root
} >"$FOLDER/log" 2>&1 9>&-
trap - EXIT
echo "$KEY" >"$FOLDER/stamp"
