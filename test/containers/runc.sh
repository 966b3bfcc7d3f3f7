#!/bin/sh
# runc for a machine that lacks a capability. Docker 20 requests all of them for a privileged container, which fails.
set -eu
spec='' previous=''
for argument; do
  case $previous in
    --bundle) spec=$argument/config.json ;;
    --process) spec=$argument ;;
  esac
  previous=$argument
done
if [ -n "$spec" ]; then
  present=$(setpriv --dump | sed -n 's/^Capability bounding set: //p' | tr , '\n')
  for missing in $(setpriv --list-caps | grep -vxF "$present"); do
    sed -i "s/\"CAP_$missing\"/\"CAP_CHOWN\"/gI" "$spec"
  done
fi
exec runc "$@"
