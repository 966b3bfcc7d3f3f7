#!/bin/sh
# `generate` writes the settings and keys. Only that mode changes the owner of /data, to a user without a name.
set -eu

config=${SYNAPSE_CONFIG_PATH:-/data/homeserver.yaml}
owner=${UID:-991}:${GID:-991}

homeserver() {
  exec gosu "$owner" python3 -m synapse.app.homeserver --config-path "$config" "$@"
}

if [ "${1:-run}" = generate ]; then
  cp /conf/log.config "/data/$SYNAPSE_SERVER_NAME.log.config"
  chown "$owner" /data
  homeserver --generate-config --open-private-ports --config-directory /data --data-directory /data \
    --server-name "$SYNAPSE_SERVER_NAME" --report-stats "$SYNAPSE_REPORT_STATS"
fi
if [ ! -e "$config" ]; then
  echo "$config does not exist; create it with the argument generate" >&2
  exit 2
fi
homeserver
