#!/bin/sh
# Installs a Trireme release and the programs that it needs. It starts nothing, removes no package, and can be repeated.
set -eu

TRUSTED_KEYS=/etc/trireme/release-keys.pub

USAGE="usage: sh install.sh [--check] [--key=KEYS] [FILE]

  FILE      trireme-VERSION-linux-ARCH.tar.gz or trireme_VERSION_ARCH.deb
            (default: the unpacked archive that contains this script, or the release file next to it)
  --check   change nothing; fail with the reason if the installation is not possible
  --key     require a signature by one of the public ssh keys in the file KEYS, also of later releases
            (default: $TRUSTED_KEYS, if it exists)"

VERSION=@VERSION@
# Debian packages, each with the programs of which one shows that it is installed.
PACKAGES="@PACKAGES@"
# Only a local cluster needs these.
RECOMMENDED="@RECOMMENDED@"
PREFIX=/usr/local
TARGET=$PREFIX/lib/trireme
# Twice the size of a release, because an upgrade unpacks the new one before it deletes the old one.
NEEDED_MB=300

PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export DEBIAN_FRONTEND=noninteractive LC_ALL=C TRIREME_INSTALLER=1
umask 022

@SERVICES@

# fail CAUSE FIX
fail() {
  printf 'error: cannot install Trireme\n  cause: %s\n  fix:   %s\n' "$1" "$2" >&2
  exit 1
}

has() { command -v "$1" >/dev/null; }

has_apt() { has apt-get && has dpkg-query; }

# missing_packages LIST: prints the packages whose programs are not installed.
missing_packages() {
  PATH=$PATH:/usr/lib/cni:/usr/libexec/cni:/opt/cni/bin
  echo "$1" | while IFS=: read -r package programs; do
    for program in $programs; do if has "$program"; then continue 2; fi; done
    printf '%s ' "$package"
  done
}

apt_install() {
  apt-get install -q -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=300 "$@" </dev/null
}

# field NAME: prints a field of the release.json on stdin.
field() { sed -n "s/^ *\"$1\": \"\(.*\)\",\{0,1\}\$/\1/p"; }

check_machine() {
  [ "$(uname -s)" = Linux ] || fail "this is $(uname -s), and clusters run on Linux" "install the client alone: npm install -g ./trireme-$VERSION.tgz"
  case "$(uname -m)" in
    x86_64) arch=amd64 ;;
    aarch64) arch=arm64 ;;
    *) fail "there is no release for $(uname -m)" "use an amd64 or arm64 machine" ;;
  esac
  [ "$(id -u)" = 0 ] || fail "user $(id -u) is not root" "run this command with sudo"
  getconf GNU_LIBC_VERSION >/dev/null 2>&1 || fail "this system has no glibc, which Node needs" "use a distribution such as Debian"
  for program in tar gzip sha256sum; do has $program || fail "$program is not installed" "install it"; done
  free=$(df -Pm /usr | { read -r _ && read -r _ _ _ available _ && echo "$available"; })
  [ "$free" -ge $NEEDED_MB ] || fail "/usr has $free MB free, and $NEEDED_MB MB are needed" "free space"
}

check_packages() {
  missing=$(missing_packages "$PACKAGES")
  missing=${missing% }
  [ -n "$missing" ] || return 0
  has_apt || fail "missing packages: $missing" "install the equivalent packages of your distribution (these are Debian's names)"
  if [ -n "$(ls /var/lib/dpkg/updates)" ]; then fail "the package manager was interrupted" "run: dpkg --configure -a"; fi
  # Other failures are not final: the package lists may be out of date.
  # shellcheck disable=SC2086 # a list of words
  removed=$(apt-get install --simulate --no-install-recommends $missing 2>/dev/null | sed -n 's/^Remv \([^ ]*\).*/\1/p' | xargs)
  [ -z "$removed" ] || fail "apt would remove $removed to install $missing" "install these programs in another way, or remove $removed"
}

# Replaces `file` by a private copy, which no other user can swap after the check.
verify_signature() {
  has ssh-keygen || fail "ssh-keygen, which verifies signatures, is not installed" "install openssh-client"
  [ -f "$keys" ] || fail "$keys does not exist" "name a file with public ssh keys"
  [ -f "$file" ] || fail "a folder cannot be verified with $keys" "name the archive or the .deb"
  sums=${file%/*}/SHA256SUMS
  for one in "$sums" "$sums.sig"; do
    [ -f "$one" ] || fail "$keys requires a signed release, but $one does not exist" "copy it from a signed release"
  done
  copies=$(mktemp -d)
  trap 'rm -rf "$copies"' EXIT
  cp "$file" "$sums" "$sums.sig" "$copies"
  file=$copies/${file##*/}
  sed -n 's/^[a-z]/trireme &/p' "$keys" >"$copies/signers"
  ssh-keygen -Y verify -f "$copies/signers" -I trireme -n trireme-release -s "$copies/SHA256SUMS.sig" <"$copies/SHA256SUMS" >/dev/null ||
    fail "$sums is not signed by a key in $keys" "get the release again from its publisher"
}

verify_release() {
  [ -e "$file" ] || fail "$file does not exist" "name a release file"
  file=$(readlink -f "$file")
  named=$file
  [ -z "$keys" ] || verify_signature
  sum=$(grep -s "  ${file##*/}\$" "${file%/*}/SHA256SUMS" || true)
  if [ -z "$sum" ]; then
    [ -z "$keys" ] || fail "the signed SHA256SUMS does not list $named" "use the files of one release, with their original names"
    echo "warning: $named is not verified, because no SHA256SUMS next to it lists it" >&2
  elif [ "${sum%% *}  -" != "$(sha256sum <"$file")" ]; then
    fail "the checksum of $named differs from that in SHA256SUMS" "copy both files again"
  elif [ -z "$keys" ] && [ -e "${file%/*}/SHA256SUMS.sig" ]; then
    echo "warning: the signature of $named is not verified; copy its publisher's key to $TRUSTED_KEYS" >&2
  fi
}

# For `tri upgrade`: verifies an archive, and only then runs its own script, which lists the packages of its release.
# A .deb names them itself.
hand_over() {
  verify_release
  script=$(tar -xzOf "$file" --occurrence trireme/install.sh 2>/dev/null) || script=$(cat "$0")
  sh -c "$script" install.sh "$file"
}

keep_keys() {
  [ "${keys:-$TRUSTED_KEYS}" != $TRUSTED_KEYS ] || return 0
  mkdir -p ${TRUSTED_KEYS%/*}
  cut -d' ' -f2- "$copies/signers" >$TRUSTED_KEYS
}

# Sets `kind` and the fields of the release in `file`.
read_release() {
  if [ -d "$file" ]; then
    kind=folder
    release=$(cat "$file/release.json" 2>/dev/null || true)
  elif [ "$(head -c 7 "$file" | tr -d '\0')" = '!<arch>' ]; then
    kind=deb
    has_apt || fail "this system has no apt" "install the archive trireme-$VERSION-linux-$arch.tar.gz"
    [ "${file%.deb}" != "$file" ] || fail "apt installs only files whose name ends in .deb" "rename $file"
    release=$(dpkg-deb --info "$file" release 2>/dev/null || true)
  else
    kind=archive
    release=$(tar -xzOf "$file" --occurrence trireme/release.json 2>/dev/null || true)
  fi
  version=$(echo "$release" | field version)
  [ -n "$version" ] || fail "$file is not a release of Trireme" "name trireme-VERSION-linux-$arch.tar.gz or trireme_VERSION_$arch.deb"
  [ "$(echo "$release" | field arch)" = $arch ] || fail "$file is not built for $arch" "use the file for $arch"
}

# Compares the release with the installed one, and sets `is_installed`.
check_installed() {
  is_installed=
  for root in /usr/lib/trireme $TARGET; do
    [ -e $root/release.json ] || continue
    if [ "$(cat $root/release.json)" = "$release" ]; then is_installed=$root && return; fi
    case $root:$kind in
      $TARGET:deb) fail "Trireme is installed from an archive" "use the archive, or run \`tri uninstall\` first, which keeps the data" ;;
      /usr/lib/trireme:archive | /usr/lib/trireme:folder) fail "Trireme is installed from a .deb" "use the .deb, or run \`tri uninstall\` first, which keeps the data" ;;
    esac
    current=$(field version <$root/release.json)
    # With a tilde, a pre-release sorts before its release.
    if ! printf '%s\n' "$current" "$version" | sed 's/-/~/' | sort -C -V; then
      fail "$version is older than the installed $current, and downgrades are not supported" "use a newer release"
    fi
  done
}

install_packages() {
  if [ -n "$missing" ]; then
    block_new_services
    # shellcheck disable=SC2086 # a list of words
    apt_install $missing || failed=1
  fi
  disable_new_services
  [ -z "${failed:-}" ] || fail "apt-get failed to install $missing" "correct what its output above reports, and run this command again"
}

# A previous .deb leaves its dependencies marked as automatic, and `apt autoremove` would remove them.
keep_packages() {
  has apt-mark || return 0
  # shellcheck disable=SC2046 # a list of words
  automatic=$(apt-mark showauto $(printf '%s\n' "$PACKAGES" "$RECOMMENDED" | cut -d: -f1) | xargs)
  # shellcheck disable=SC2086 # a list of words
  [ -z "$automatic" ] || apt-mark manual $automatic ||
    echo "warning: apt autoremove may remove programs that Trireme needs; run: apt-mark manual $automatic" >&2
}

install_recommended() {
  for package in $(missing_packages "$RECOMMENDED"); do
    if has_apt && apt_install "$package"; then continue; fi
    effect="backups fail"
    [ "$package" != slirp4netns ] || effect="a local cluster needs \`tri up --offline\`"
    echo "warning: $package is not installed; without it, $effect" >&2
  done
}

install_deb() {
  if [ -n "$is_installed" ] && [ -z "$missing" ] && [ "$(dpkg-query -W -f '${db:Status-Status}' trireme)" = installed ]; then return; fi
  # The file may be in a folder that apt's own user cannot read.
  apt_install --reinstall -o APT::Sandbox::User=root "$file" ||
    fail "apt-get failed to install $file" "correct what its output above reports, and run this command again"
}

install_files() {
  rm -rf $TARGET.new $TARGET.old
  mkdir -p $TARGET.new
  if [ $kind = folder ]; then
    cp -R "$file/." $TARGET.new
    chmod -R u=rwX,go=rX $TARGET.new
  else
    tar -xzf "$file" -C $TARGET.new --strip-components=1 --no-same-owner
  fi
  $TARGET.new/node --version >/dev/null || fail "Node does not run on this system" "install the libraries that are named above"
  # `tri upgrade` restarts the processes that are older than their program.
  touch $TARGET.new/.build/*.mjs
  sync -f $TARGET.new
  if [ -e $TARGET ]; then mv $TARGET $TARGET.old; fi
  mv $TARGET.new $TARGET
  rm -rf $TARGET.old
}

# `tri uninstall` removes the same links.
link_files() {
  mkdir -p $PREFIX/bin
  ln -sfn $TARGET/tri $PREFIX/bin/tri
  (cd $TARGET && find share -type f) | while read -r path; do
    mkdir -p "$PREFIX/${path%/*}"
    ln -sfn "$TARGET/$path" "$PREFIX/$path"
  done
}

default_file() {
  here=$(dirname "$0")
  [ -n "$(find -H "$here" -maxdepth 0 ! -perm /022 \( -uid 0 -o -uid "${SUDO_UID:-0}" \))" ] ||
    fail "other users can write to $here, so a release there may be theirs" "name the release: sh $0 FILE"
  if [ -e "$here/release.json" ]; then
    echo "$here"
  elif has_apt && [ ! -e $TARGET ] && [ -e "$here/trireme_${VERSION}_$arch.deb" ]; then
    echo "$here/trireme_${VERSION}_$arch.deb"
  else
    echo "$here/trireme-$VERSION-linux-$arch.tar.gz"
  fi
}

main() {
  only_check= is_upgrade= file= keys=
  [ ! -e $TRUSTED_KEYS ] || keys=$TRUSTED_KEYS
  for argument in "$@"; do
    case $argument in
      --check) only_check=1 ;;
      --key=?*) keys=${argument#*=} ;;
      --upgrade) is_upgrade=1 ;;
      -h | --help) echo "$USAGE" && return ;;
      -*) echo "$USAGE" >&2 && exit 2 ;;
      *) file=$argument ;;
    esac
  done
  if [ -n "$is_upgrade" ]; then
    hand_over
    return
  fi
  check_machine
  check_packages
  if [ -z "$only_check$file" ]; then file=$(default_file); fi
  if [ -n "$file" ]; then
    verify_release
    read_release
    check_installed
  fi
  if [ -n "$only_check" ]; then
    echo "Trireme can be installed on this machine${missing:+; apt will add: $missing}"
    return
  fi
  keep_keys
  if [ -n "$missing" ]; then
    # One unreachable source is no reason to stop: the installation reports what it cannot download.
    apt-get update -q </dev/null || echo "warning: apt-get update failed" >&2
  fi
  if [ $kind = deb ] && [ "$is_installed" != $TARGET ]; then
    install_deb
  else
    install_packages
    [ -n "$is_installed" ] || install_files
    if [ "$is_installed" != /usr/lib/trireme ]; then
      link_files
      keep_packages
    fi
  fi
  install_recommended
  case $is_installed:$kind in
    $TARGET:deb) echo "Trireme $version is already installed from an archive, so the .deb was not installed; to change, run \`tri uninstall\` first" ;;
    /usr/lib/trireme:archive | /usr/lib/trireme:folder) echo "Trireme $version is already installed from a .deb, so the archive was not installed; to change, run \`tri uninstall\` first" ;;
    *) echo "Trireme $version is installed" ;;
  esac
}

main "$@"
