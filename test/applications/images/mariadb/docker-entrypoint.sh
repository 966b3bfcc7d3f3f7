#!/usr/bin/env bash
# Initializes an empty data folder through a temporary server without TCP, and runs the server as mysql.
set -euo pipefail
DATA=/var/lib/mysql

# Prints MARIADB_$1, or else MYSQL_$1.
setting() {
  printenv "MARIADB_$1" || printenv "MYSQL_$1" || true
}

initial_sql() {
  echo "CREATE USER root@'%' IDENTIFIED BY '$root_password';"
  echo "GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION;"
  echo "DROP USER IF EXISTS root@'127.0.0.1', root@'::1', root@'$HOSTNAME';"
  echo "ALTER USER root@localhost IDENTIFIED BY '$root_password';"
  if [ -n "$(setting DATABASE)" ]; then echo "CREATE DATABASE \`$(setting DATABASE)\`;"; fi
  if [ -n "$(setting USER)" ]; then
    echo "GRANT ALL ON \`$(setting DATABASE)\`.* TO '$(setting USER)'@'%' IDENTIFIED BY '$(setting PASSWORD)';"
  fi
}

initialize() {
  root_password=$(setting ROOT_PASSWORD)
  if [ -n "$(setting RANDOM_ROOT_PASSWORD)" ]; then
    root_password=$(mcookie)
    echo "GENERATED ROOT PASSWORD: $root_password"
  fi
  : "${root_password:?the database is uninitialized; set MARIADB_ROOT_PASSWORD or MARIADB_RANDOM_ROOT_PASSWORD}"
  mariadb-install-db --datadir="$DATA" --auth-root-authentication-method=normal --skip-test-db
  "$@" --skip-networking &
  for _ in {1..60}; do
    if mariadb-admin --user=root --silent ping; then break; fi
    sleep 1
  done
  initial_sql | mariadb --user=root
  kill $!
  wait $!
}

if [[ $1 == -* ]]; then set -- mariadbd "$@"; fi
if [ "$1" = mariadbd ]; then
  if [ "$UID" = 0 ]; then
    find "$DATA" /run/mysqld ! -user mysql -exec chown mysql: {} +
    exec setpriv --reuid mysql --regid mysql --init-groups "$0" "$@"
  fi
  if [ ! -d "$DATA/mysql" ]; then initialize "$@"; fi
fi
exec "$@"
