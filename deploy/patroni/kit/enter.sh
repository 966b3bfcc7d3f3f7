#!/bin/sh
# The container's command: runs the image's entrypoint, which finds shim/postgres in place of the server.
set -eu
kit=${0%/*}

# Only the seed may run initdb. The entrypoint skips it if PG_VERSION exists. data.py describes the marker.
if [ ! -s "$PGDATA/PG_VERSION" ] && { [ "$TRIREME_MEMBER_SEED" != true ] || [ -p "$PGDATA/.incomplete" ]; }; then
  mkdir -p "$PGDATA"
  [ -p "$PGDATA/.incomplete" ] || "$kit/busybox" mkfifo "$PGDATA/.incomplete"
  echo 0 >"$PGDATA/PG_VERSION"
fi
PATH=$kit/shim:$PATH
exec "$@"
