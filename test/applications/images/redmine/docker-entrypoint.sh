#!/usr/bin/env bash
# Migrates the database at each start. It does not wait for the database, and relies on a restart.
set -eu
if [ "$1" != rails ]; then exec "$@"; fi

if [ "$UID" = 0 ]; then
  find config files log tmp ! -user redmine -exec chown redmine: {} +
  find files -type d ! -perm 755 -exec chmod 755 {} + -o -type f ! -perm 644 -exec chmod 644 {} +
  exec setpriv --reuid redmine --regid redmine --init-groups "$0" "$@"
fi

cat >config/database.yml <<END
production:
  adapter: mysql2
  host: "$REDMINE_DB_MYSQL"
  database: "${REDMINE_DB_DATABASE:-redmine}"
  username: "${REDMINE_DB_USERNAME:-root}"
  password: "$REDMINE_DB_PASSWORD"
END
export SECRET_KEY_BASE=$REDMINE_SECRET_KEY_BASE
bundle check || bundle install --local
bundle exec rake db:migrate
rm -f tmp/pids/server.pid
exec "$@"
