#!/bin/sh
# Adds the missing folders and themes to the volume. Ghost migrates its database itself, and exits if that is down.
set -eu

[ "$*" = "node current/index.js" ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  find "$GHOST_CONTENT" ! -user node -exec chown node {} +
  exec gosu node "$0" "$@"
fi
cp -RP --update=none "$GHOST_INSTALL/content.orig/." "$GHOST_CONTENT"
exec "$@"
