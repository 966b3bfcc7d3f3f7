#!/usr/bin/env bash
# build-image.sh NAME:TAG: builds a stand-in for an image of Docker Hub, unless it exists, and prints the folder of its
# OCI layout. The recipe is the folder of images/ with the last part of NAME:
#   Dockerfile  gets the argument TAG. FROM names debian:SUITE or another image of images/.
#   fetch.sh    optional; runs on this machine, with TAG, to add packages of conda-forge or npm to the current folder
set -euo pipefail

HERE=$(cd "$(dirname "$0")" && pwd)
IMAGE=$1
NAME=${IMAGE%:*}
TAG=${IMAGE##*:}
RECIPE=$HERE/images/${NAME##*/}
REFERENCE=docker.io/$([[ $NAME == */* ]] || echo library/)$IMAGE
mkdir -p "$HERE/../../.tools/applications/blobs/sha256"
CACHE=$(cd "$HERE/../../.tools/applications" && pwd -P)
LAYOUT=$CACHE/${IMAGE//[\/:]/-}
CONTEXT=$LAYOUT.context

# The mounts end with the command.
builder() {
  unshare --mount buildah --root "$CACHE/storage" --runroot "$CACHE/run" --storage-driver overlay "$@"
}

prepare_debian() {
  unshare --mount debootstrap --variant=minbase "$TAG" root
  echo force-unsafe-io >root/etc/dpkg/dpkg.cfg.d/unsafe-io
  echo 'path-exclude=/usr/share/locale/*' >root/etc/dpkg/dpkg.cfg.d/no-locales
  cat >root/etc/apt/apt.conf.d/image <<'END'
APT::Install-Recommends "false";
DPkg::Post-Invoke { "rm -f /var/cache/apt/archives/*.deb /var/cache/apt/*.bin"; };
Acquire::GzipIndexes "true";
Acquire::Languages "none";
END
  # Keeps packages from starting their servers.
  printf '#!/bin/sh\nexit 101\n' >root/usr/sbin/policy-rc.d
  chmod +x root/usr/sbin/policy-rc.d
  rm -rf root/var/cache/apt/archives/*.deb root/var/lib/apt/lists/*_* root/usr/share/locale/*
  tar -C root -cf root.tar .
  printf 'FROM scratch\nADD root.tar /\nENV DEBIAN_FRONTEND=noninteractive\n' >Dockerfile
}

prepare_recipe() {
  cp -aL "$RECIPE/." .
  if [ -e fetch.sh ]; then bash -eu fetch.sh "$TAG"; fi
}

# A push to oci: would compress each layer again, which costs more than the build. The images share their blobs.
write_layout() {
  builder push --disable-compression "$REFERENCE" dir:pushed
  read -r digest _ < <(sha256sum pushed/manifest.json)
  mv pushed/manifest.json "pushed/$digest"
  mv pushed/[0-9a-f]* "$CACHE/blobs/sha256"
  ln -s ../blobs "$LAYOUT/blobs"
  printf '{"manifests":[{"digest":"sha256:%s","annotations":{"org.opencontainers.image.ref.name":"%s"}}]}' \
    "$digest" "$REFERENCE" >"$LAYOUT/index.json"
}

build() {
  rm -rf --one-file-system "$CONTEXT" "$LAYOUT"
  mkdir "$CONTEXT" "$LAYOUT"
  cd "$CONTEXT"
  if [ "$NAME" = debian ]; then prepare_debian; else prepare_recipe; fi
  # The label makes two tags two images, since the cache of buildah 1.28 ignores an argument in ENV.
  builder build --isolation chroot --layers --pull-never --build-arg "TAG=$TAG" --label "tag=$TAG" --tag "$REFERENCE" .
  write_layout
  rm -rf --one-file-system "$CONTEXT"
}

key=$TAG
if [ "$NAME" != debian ]; then
  base=$("$0" "$(sed -n 's/^FROM //p' "$RECIPE/Dockerfile")")
  key=$(cat "$base/index.json" "$RECIPE"/* | sha256sum)
fi

exec 3>&2 9>"$LAYOUT.lock"
flock 9
if [ "$(cat "$LAYOUT/key" 2>/dev/null)" != "$key" ]; then
  trap 'tail -n 30 "$LAYOUT.log" >&3' EXIT
  build >"$LAYOUT.log" 2>&1 9>&-
  trap - EXIT
  echo "$key" >"$LAYOUT/key"
fi
echo "$LAYOUT"
