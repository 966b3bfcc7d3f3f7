#!/usr/bin/env bash
# Goal: the README's commands work on a machine without installed dependencies. Method: run them with the files of this
# checkout in a minimal Debian root of debootstrap, in separate mount and process namespaces. Prints "ok NAME" or "not ok
# NAME" for each check.
set -euo pipefail

HERE=$(cd "$(dirname "$0")" && pwd)
CLONE=$(cd "$HERE/../.." && pwd)
# A unique name, since cgroups and addresses are shared with other clusters of this machine.
CLUSTER=fresh
WORK=$(mktemp -d /tmp/trireme-fresh.XXXXXX)
ROOT=$WORK/root

say() { printf '# %s\n' "$*"; }

inner=
cleanup() {
  set +e
  if [ -n "$inner" ]; then kill -KILL "$inner" 2>/dev/null; wait "$inner" 2>/dev/null; fi
  # Remove the cgroups that a failed run leaves behind.
  find /sys/fs/cgroup -depth -type d -path "*/trireme/$CLUSTER*" -exec rmdir {} \; 2>/dev/null
  find /sys/fs/cgroup -depth -type d -name trireme -exec rmdir {} \; 2>/dev/null
  rm -rf --one-file-system "$WORK"
}
trap cleanup EXIT

# The archive contains only the packages of debootstrap, never those that `tri` installs.
started=$SECONDS
archive=$("$HERE/bare-root.sh") || { echo "not ok create a minimal Debian root"; exit 1; }
mkdir -p "$ROOT"
tar -C "$ROOT" -xpf "$archive"
say "created a minimal Debian root in $((SECONDS - started)) s"

# Use this machine's Debian mirror, DNS resolver and npm registry.
for file in /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources /etc/resolv.conf /etc/hosts; do
  if [ -e "$file" ]; then cp --dereference "$file" "$ROOT$file"; fi
done
registry=$(npm config get registry 2>/dev/null || true)

# The root is deleted after the test, so dpkg need not sync its files.
echo force-unsafe-io >"$ROOT/etc/dpkg/dpkg.cfg.d/unsafe-io"

mkdir -p "$ROOT/trireme"
git -C "$CLONE" ls-files -z --cached --others --exclude-standard |
  (cd "$CLONE" && tar --null --files-from=- --ignore-failed-read -cf - 2>/dev/null) | tar -C "$ROOT/trireme" -xf -

environment=(PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root "TRIREME_CLUSTER=$CLUSTER")
environment+=(TRIREME_OFFLINE=1)
if [ -n "$registry" ]; then environment+=("npm_config_registry=$registry"); fi
# Copy additional CA certificates.
if [ -e "${NODE_EXTRA_CA_CERTS:-}" ]; then
  cp --dereference "$NODE_EXTRA_CA_CERTS" "$ROOT/etc/extra-ca.crt"
  environment+=("NODE_EXTRA_CA_CERTS=/etc/extra-ca.crt")
fi

unshare --mount --pid --fork --kill-child --propagation private \
  env -i "${environment[@]}" bash "$HERE/enter.sh" "$ROOT" /trireme/test/fresh/commands.sh &
inner=$!
code=0
wait "$inner" || code=$?
inner=
exit "$code"
