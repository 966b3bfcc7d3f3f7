#!/bin/sh
# Installs a Trireme release and the programs that it needs. It starts nothing, removes no package, and can be repeated.
set -eu

TRUSTED_KEYS=/etc/trireme/release-keys.pub

USAGE="usage: sh install.sh [--check] [--key=KEYS] [FILE | URL]

  FILE      trireme-VERSION-linux-ARCH.tar.gz or trireme_VERSION_ARCH.deb
            (default: the unpacked archive that contains this script, or the release file next to it)
  URL       such a file, or the folder of a release; it must be signed, or be the release of this script
  --check   change nothing; fail with the reason if the installation is not possible
  --key     require a signature by one of the public ssh keys in the file KEYS, also of later releases
            (default: $TRUSTED_KEYS, if it exists)"

VERSION=@VERSION@
GLIBC=@GLIBC@
# The checksums of the files of this release. Empty in the copy of this script that they contain.
CHECKSUMS="@CHECKSUMS@"
# Packages: the name for apt, the name for dnf, and the programs of which one shows that it is installed.
PACKAGES="@PACKAGES@"
# A machine starts without these.
RECOMMENDED="@RECOMMENDED@"
PREFIX=/usr/local
TARGET=$PREFIX/lib/trireme
# Twice the size of a release, because an upgrade unpacks the new one before it deletes the old one.
NEEDED_MB=950
# How long cloud-init, and then another installation, may take.
WAIT_SECONDS=300

PATH=$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export DEBIAN_FRONTEND=noninteractive LC_ALL=C TRIREME_INSTALLER=1
umask 022

@SERVICES@

# fail CAUSE FIX
fail() {
  printf 'error: cannot install Trireme\n  cause: %s\n  fix:   %s\n' "$1" "$2" >&2
  exit 1
}

# has NAME: whether a program or a library is installed.
has() {
  case $1 in
    *.so.*) ldconfig -p | grep -qF "$1 (" ;;
    *) command -v "$1" >/dev/null ;;
  esac
}

has_apt() { [ "$manager" = apt ]; }

find_manager() { if has apt-get && has dpkg-query; then echo apt; elif has dnf; then echo dnf; fi; }

# is_ordered VERSION VERSION. With a tilde, a pre-release sorts before its release.
is_ordered() { printf '%s\n' "$1" "$2" | sed 's/-/~/' | sort -C -V; }

# missing_packages LIST: prints the packages whose programs are not installed.
missing_packages() {
  PATH=$PATH:/usr/lib/cni:/usr/libexec/cni:/opt/cni/bin
  echo "$1" | while IFS=: read -r for_apt for_dnf programs; do
    for program in $programs; do if has "$program"; then continue 2; fi; done
    if [ "$manager" = dnf ]; then printf '%s ' "$for_dnf"; else printf '%s ' "$for_apt"; fi
  done
}

# dnf removes no package unless it gets --allowerasing, and starts no service.
add_packages() {
  case $manager in
    apt) apt-get install -q -y --no-install-recommends --no-remove -o DPkg::Lock::Timeout=$WAIT_SECONDS "$@" ;;
    dnf) dnf install -y --setopt=install_weak_deps=False "$@" ;;
    *) false ;;
  esac </dev/null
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
  libc=$(getconf GNU_LIBC_VERSION 2>/dev/null) && is_ordered $GLIBC "${libc#* }" ||
    fail "this system has ${libc:-no glibc}, and $GLIBC or newer is needed" "use Debian 12, Ubuntu 22.04, RHEL 9 or a newer system"
  for program in tar gzip sha256sum; do has $program || fail "$program is not installed" "install it"; done
  free=$(df -Pm /usr | { read -r _ && read -r _ _ _ available _ && echo "$available"; })
  [ "$free" -ge $NEEDED_MB ] || fail "/usr has $free MB free, and $NEEDED_MB MB are needed" "free space"
}

# lslocks also lists the locks of containers, with the paths that they have there.
is_apt_busy() {
  for pid in $(lslocks --noheadings --raw --output PID,PATH | grep -E ' /var/lib/(dpkg|apt/lists)/lock' | cut -d' ' -f1); do
    if [ "/proc/$pid/root" -ef / ]; then return 0; fi
  done
  return 1
}

# A new machine installs packages during its first minutes. apt itself does not wait for the lock of its lists.
wait_for_other_installers() {
  # cloud-init does not finish while it runs this script.
  if has cloud-init && ! grep -q '/cloud-[a-z-]*\.service' /proc/self/cgroup && cloud-init status | grep -q running; then
    echo "Waiting for cloud-init"
    # Its failures need not concern Trireme.
    timeout $WAIT_SECONDS cloud-init status --wait >/dev/null || echo "warning: cloud-init has not succeeded" >&2
  fi
  has_apt || return 0
  waited=0
  while is_apt_busy; do
    [ $waited != 0 ] || echo "Waiting for another installation of packages"
    [ $waited != $WAIT_SECONDS ] ||
      fail "another program has been installing packages for $WAIT_SECONDS seconds" "wait until it ends, and run this command again"
    sleep 1
    waited=$((waited + 1))
  done
}

check_packages() {
  missing=$(missing_packages "$PACKAGES")
  missing=${missing% }
  [ -n "$missing" ] || return 0
  [ -n "$manager" ] || fail "missing packages: $missing" "install the equivalent packages of your distribution (these are Debian's names)"
  has_apt || return 0
  # dpkg also has files there while it runs.
  if ! is_apt_busy && [ -n "$(ls /var/lib/dpkg/updates)" ]; then
    fail "the package manager was interrupted" "run: dpkg --configure -a"
  fi
  # Other failures are not final: the package lists may be out of date.
  # shellcheck disable=SC2086 # a list of words
  removed=$(apt-get install --simulate --no-install-recommends $missing 2>/dev/null | sed -n 's/^Remv \([^ ]*\).*/\1/p' | xargs)
  [ -z "$removed" ] || fail "apt would remove $removed to install $missing" "install these programs in another way, or remove $removed"
}

# Creates `private`, a folder that no other user can write.
create_private() {
  [ -z "$private" ] || return 0
  private=$(mktemp -d -p /var/tmp)
  trap 'rm -rf "$private"' EXIT
}

# download NAME: gets a file of the folder `url`.
download() {
  if has curl; then
    curl -fsSL --retry 3 --connect-timeout 20 --speed-limit 1000 --max-filesize 1G -o "$private/$1" "$url/$1"
  else
    wget -nv --tries=3 --timeout=30 -O "$private/$1" "$url/$1"
  fi || fail "failed to download $url/$1" "check the URL, and that curl or wget is installed"
}

# Replaces the URL in `file` by a copy. A server's checksums prove nothing without their signature.
download_release() {
  create_private
  url=${file%/} name= sums=$CHECKSUMS
  case $url in *.deb | *.tar.gz) name=${url##*/} url=${url%/*} ;; esac
  if [ -n "$keys" ]; then
    download SHA256SUMS
    download SHA256SUMS.sig
    sums=$(cat "$private/SHA256SUMS")
  fi
  [ -n "$name" ] || name=$(echo "$sums" | sed -n "s/^[0-9a-f]*  \(trireme[-_][0-9a-z.-]*$(preferred_suffix)\)\$/\1/p" | head -n 1)
  [ -n "$keys" ] || [ -n "$(echo "$sums" | sum_of "$name")" ] ||
    fail "$file cannot be verified" "give its publisher's key with --key, or run the install.sh of that release"
  [ -n "$name" ] || fail "$url has no release for $arch" "check the URL"
  download "$name"
  file=$private/$name
}

# Prints the end of the name of the file for this machine: the kind that it has installed, or else a .deb if it has apt.
preferred_suffix() { if has_apt && [ ! -e $TARGET ]; then echo "_$arch.deb"; else echo "-linux-$arch.tar.gz"; fi; }

# sum_of NAME: prints the checksum of a file from the list on stdin.
sum_of() { while read -r sum listed; do [ "$listed" != "$1" ] || echo "$sum"; done; }

# Replaces `file` by a private copy, which no other user can swap after the check.
verify_signature() {
  has ssh-keygen || fail "ssh-keygen, which verifies signatures, is not installed" "install openssh-client"
  [ -f "$keys" ] || fail "$keys does not exist" "name a file with public ssh keys"
  [ -f "$file" ] || fail "a folder cannot be verified with $keys" "name the archive or the .deb"
  sums=${file%/*}/SHA256SUMS
  for one in "$sums" "$sums.sig"; do
    [ -f "$one" ] || fail "$keys requires a signed release, but $one does not exist" "copy it from a signed release"
  done
  create_private
  [ "$file" -ef "$private/${file##*/}" ] || cp "$file" "$sums" "$sums.sig" "$private"
  file=$private/${file##*/}
  sed -n 's/^[a-z]/trireme &/p' "$keys" >"$private/signers"
  ssh-keygen -Y verify -f "$private/signers" -I trireme -n trireme-release -s "$private/SHA256SUMS.sig" <"$private/SHA256SUMS" >/dev/null ||
    fail "the SHA256SUMS of $named is not signed by a key in $keys" "get the release again from its publisher"
}

verify_release() {
  named=$file
  case $file in http://* | https://*) download_release ;; esac
  [ -e "$file" ] || fail "$file does not exist" "name a release file"
  file=$(readlink -f "$file")
  list=install.sh sum=$(echo "$CHECKSUMS" | sum_of "${file##*/}")
  [ -z "$keys" ] || verify_signature
  if [ -n "$keys" ] || [ -z "$sum" ]; then
    list=SHA256SUMS sum=$(grep -s '' "${file%/*}/SHA256SUMS" | sum_of "${file##*/}")
  fi
  if [ -z "$sum" ]; then
    [ -z "$keys" ] || fail "the signed SHA256SUMS does not list $named" "use the files of one release, with their original names"
    echo "warning: $named is not verified, because no SHA256SUMS next to it lists it" >&2
  elif [ "$sum  -" != "$(sha256sum <"$file")" ]; then
    fail "the checksum of $named differs from that in $list" "get both files again, from one release"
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
  cut -d' ' -f2- "$private/signers" >$TRUSTED_KEYS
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
    if is_ordered "$current" 0.4.0; then
      fail "Trireme $current is installed, and $version cannot run its clusters; nothing was changed" \
        "export your volumes (docs/reference/upgrading.md), and run \`tri uninstall\` first"
    fi
    if ! is_ordered "$current" "$version"; then
      fail "$version is older than the installed $current, and downgrades are not supported" "use a newer release"
    fi
  done
}

install_packages() {
  if [ -n "$missing" ]; then
    if has_apt; then block_new_services; fi
    # shellcheck disable=SC2086 # a list of words
    add_packages $missing || failed=1
  fi
  disable_new_services
  [ -z "${failed:-}" ] || fail "$manager failed to install $missing" "correct what its output above reports, and run this command again"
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
    if add_packages "$package"; then continue; fi
    case $package in
      slirp4netns) effect="a local cluster needs \`tri up --offline\`" ;;
      *jemalloc*) effect="Trireme keeps more memory after many releases" ;;
      *) effect="backups fail" ;;
    esac
    echo "warning: $package is not installed; without it, $effect" >&2
  done
}

install_deb() {
  if [ -n "$is_installed" ] && [ -z "$missing" ] && [ "$(dpkg-query -W -f '${db:Status-Status}' trireme)" = installed ]; then return; fi
  # The file may be in a folder that apt's own user cannot read.
  add_packages --reinstall -o APT::Sandbox::User=root "$file" ||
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
  for program in node runtime/runc; do
    [ ! -e $TARGET.new/$program ] || $TARGET.new/$program --version >/dev/null ||
      fail "$program does not run on this system" "install the libraries that are named above"
  done
  # A service whose program has the type of a library stays in the restricted domain of systemd.
  if selinuxenabled 2>/dev/null; then chcon -t bin_t $TARGET.new/tri; fi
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
  elif [ -e "$here/trireme_$VERSION$(preferred_suffix)" ]; then
    echo "$here/trireme_$VERSION$(preferred_suffix)"
  else
    echo "$here/trireme-$VERSION-linux-$arch.tar.gz"
  fi
}

main() {
  only_check= is_upgrade= file= keys= private= manager=$(find_manager)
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
  check_machine
  if [ -n "$is_upgrade" ]; then
    hand_over
    return
  fi
  [ -n "$only_check" ] || wait_for_other_installers
  check_packages
  if [ -z "$only_check$file" ]; then file=$(default_file); fi
  if [ -n "$file" ]; then
    verify_release
    read_release
    check_installed
  fi
  if [ -n "$only_check" ]; then
    echo "Trireme can be installed on this machine${missing:+; $manager will add: $missing}"
    return
  fi
  keep_keys
  if [ -n "$missing" ] && has_apt; then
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
