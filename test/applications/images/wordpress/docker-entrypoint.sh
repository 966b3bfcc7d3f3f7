#!/usr/bin/env bash
# Copies the whole program into the volume at the first start. A later image does not update that copy.
set -eu
if [[ $1 == apache2* ]]; then
  if [ ! -e index.php ]; then cp -a /usr/src/wordpress/. .; fi
  if [ ! -s wp-config.php ]; then
    sed "s/@RANDOM@/$(mcookie)/" wp-config-docker.php >wp-config.php
    chown www-data: wp-config.php
  fi
fi
exec "$@"
