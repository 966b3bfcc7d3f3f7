#!/bin/sh
# Each start writes the program and its settings into the volume. The key of the sessions is created once.
set -eu

[ "$1" = php-fpm ] || exec "$@"
rsync --archive /usr/src/roundcubemail/ .
chown www-data:www-data /var/roundcube/db /tmp/roundcube-temp

[ -e config/config.inc.php ] || cat >config/config.inc.php <<END
<?php
\$config = ['des_key' => '$(head -c 18 /dev/urandom | base64)', 'log_driver' => 'stdout'];
require __DIR__ . '/config.docker.inc.php';
END
cat >config/config.docker.inc.php <<END
<?php
\$config += [
  'db_dsnw' => 'sqlite:////var/roundcube/db/sqlite.db?mode=0646',
  'imap_host' => '$ROUNDCUBEMAIL_DEFAULT_HOST:143',
  'smtp_host' => '$ROUNDCUBEMAIL_SMTP_SERVER:587',
  'temp_dir' => '/tmp/roundcube-temp',
];
END
exec "$@"
