#!/usr/bin/env bash
# Runs the commands of docs/tutorial/README.md in the minimal Debian root; see fresh.sh.
set -uo pipefail
cd /trireme
failed=0

# The commands of the tutorial, without their comments. The first and the last are also those of the README.
mapfile -t session < <(sed -n '/^```sh/,/^```$/{/^```/d;s/ *#.*//;p}' docs/tutorial/README.md)

check() {
  local name=$1
  shift
  if "$@"; then echo "ok $name"; else echo "not ok $name"; failed=1; fi
}

# Sends an HTTP request without curl, which is not installed.
request() {
  local port
  port=$(sed -E 's#^http://127\.0\.0\.1:([0-9]+)/.*#\1#' <<<"$1")
  exec 3<>"/dev/tcp/127.0.0.1/$port" || return 1
  printf 'GET / HTTP/1.0\r\n\r\n' >&3
  timeout 30 cat <&3
  exec 3>&-
}

nothing_installed() {
  local program
  for program in node npm containerd nats-server nft ip; do
    if command -v "$program" >/dev/null; then echo "# $program is installed"; return 1; fi
  done
}

up() {
  local started=$SECONDS
  bash -c "${session[0]}" 2>&1 | tee "/tmp/up.log"
  local code=${PIPESTATUS[0]}
  echo "# ./tri up took $((SECONDS - started)) s"
  return "$code"
}

responds() {
  local url
  url=$(grep -oE '^http://127\.0\.0\.1:[0-9]+/' /tmp/up.log | tail -n 1)
  [ -n "$url" ] || return 1
  request "$url" | grep -q '^web-'
}

# A repeated `tri up` must install and build nothing. The time limit allows for concurrent suites.
repeat_up() {
  local started=$SECONDS
  up && [ $((SECONDS - started)) -le 60 ] && grep -q 'demo unchanged' /tmp/up.log &&
    ! grep -E '^  (apt-get|download|downloading|installing|code from proto/|field descriptions|types of the gRPC client|bundles) ' /tmp/up.log
}

# Either the pinned runtime is in use and apt has installed no part of it, or one line names the system's.
one_runtime() {
  if command -v containerd runc nats-server >/dev/null || [ -e /usr/lib/cni ]; then
    [ "$(grep -c "using the system's" /tmp/up.log)" = 1 ]
  else
    ls .tools/runtime-*/containerd >/dev/null
  fi
}

# Uses a clone of its own, so that the tutorial still starts from nothing.
without_root() {
  useradd --create-home dev && cp -r /trireme /home/dev/clone && chown -R dev /home/dev/clone || return 1
  # Only root can install this library of Node. It is removed again, since the tutorial must install it by itself.
  { apt-get update -q && apt-get install -q -y libatomic1; } >/dev/null || return 1
  HOME=/home/dev setpriv --reuid dev --regid dev --clear-groups bash -ec 'cd ~/clone
    trap "./tri down --purge" EXIT
    ./tri up
    [ "$(./tri status --verbose | grep -c "nats [0-9]")" = 3 ]'
  local code=$?
  dpkg --purge libatomic1 >/dev/null && return "$code"
}

# Prints the network links of clusters. Other clusters of this machine may have some.
links() { grep -oE '^ *tri[0-9]+:' /proc/net/dev || true; }
links_before=$(links)

nothing_left() {
  local left
  left=$(ls -d /var/lib/trireme /run/trireme 2>/dev/null; ip netns list; links | grep -vxF "${links_before:-none}" || true)
  [ -z "$left" ] || { echo "# left: $left"; return 1; }
  ! pgrep -f 'containerd|nats-server|/trireme/.build' >/dev/null 2>&1 || { echo "# processes are still running"; return 1; }
}

check "nothing is installed before" nothing_installed
check "a user without root gets three servers with NATS" without_root
check "nothing was installed for that user" nothing_installed
check "${session[0]}" up
check "apt installs the runtime only if the pinned one is unavailable" one_runtime
check "the printed URL responds through the Service" responds
check "a repeated ./tri up is fast and changes nothing" repeat_up
for command in "${session[@]:1}"; do check "$command" bash -c "$command" </dev/null; done
check "the tour" deploy/examples/tour/run.sh
check "nothing is left" nothing_left
exit "$failed"
