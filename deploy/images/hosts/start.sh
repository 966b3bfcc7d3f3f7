#!/bin/sh
# `start-host server|agent`: prepares the machine, then runs `tri server` or `tri agent` in the foreground, configured by environment
# variables (TRIREME_NAME, TRIREME_ADDRESS, TRIREME_JOIN, TRIREME_TOKEN ...).
# `start-host local COMMAND...`: prepares the machine of a local cluster, then runs the command. Idempotent.
set -eu
role=$1
shift
data=${TRIREME_DATA_DIR:-/var/lib/trireme/host}

# With cgroups version 2 only groups without processes can delegate controllers, so move all processes to a group of their own.
delegate_cgroups() {
  [ -e /sys/fs/cgroup/cgroup.controllers ] || return 0
  mkdir -p /sys/fs/cgroup/init
  for pid in $(cat /sys/fs/cgroup/cgroup.procs); do
    # Ignore processes that have exited.
    echo "$pid" >/sys/fs/cgroup/init/cgroup.procs 2>/dev/null || [ ! -d "/proc/$pid" ]
  done
  for controller in $(cat /sys/fs/cgroup/cgroup.controllers); do
    # The agent reports missing controllers.
    echo "+$controller" >/sys/fs/cgroup/cgroup.subtree_control || echo "start-host: no cgroup controller $controller" >&2
  done
}

# A node runs containers: it needs writable cgroups and sysctls, and runc requires an unmasked /proc.
prepare_node() {
  for path in $(awk '$2 ~ /^\/proc\// { print $2 }' /proc/mounts); do umount "$path"; done
  mount -o remount,rw /sys
  for path in $(awk '$2 ~ /^\/sys\/fs\/cgroup/ { print $2 }' /proc/mounts); do mount -o remount,bind,rw "$path"; done
  delegate_cgroups
  mount --make-rshared /
}

# A container start corresponds to a boot: delete state that refers to processes and mounts of the previous run.
delete_runtime_state() {
  rm -rf "$data/run" "$data/containerd/state" /var/lib/cni/results
  mkdir -p "$data/run"
  rm -f "$data"/containerd/containerd.sock*
}

# Terminates processes by name and waits for them.
terminate() {
  pids=
  for name in "$@"; do
    file="$data/run/$name.pid"
    [ ! -e "$file" ] || pids="$pids $(sed -n 's/.*"pid": *\([0-9]*\).*/\1/p' "$file")"
  done
  for pid in $pids; do kill -TERM "$pid" 2>/dev/null || true; done
  for pid in $pids; do while [ -d "/proc/$pid" ]; do sleep 0.1; done; done
}

# Stops the supervisor first, since it restarts processes, then those that depend on others. Docker kills what remains after its
# timeout, which loses nothing.
shut_down() {
  trap '' TERM INT
  terminate supervisor
  terminate monitor control agent dns
  terminate store nats containerd
  exit 0
}

[ "$role" = server ] || prepare_node
[ "$role" != local ] || exec "$@"
[ "$role" = server ] || echo 1 >/proc/sys/net/ipv4/ip_forward
export TRIREME_DATA_DIR="$data"
delete_runtime_state
tri "$role" "$@" &
main=$!
trap shut_down TERM INT
wait "$main"
