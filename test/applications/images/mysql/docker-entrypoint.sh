#!/bin/sh
# The password acts only on an empty folder, through a temporary server without a port.
set -eu

case $1 in -*) set -- mysqld "$@" ;; esac
[ "$1" = mysqld ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  find /var/lib/mysql /var/run/mysqld ! -user mysql -exec chown --no-dereference mysql {} +
  exec gosu mysql "$0" "$@"
fi

if [ ! -d /var/lib/mysql/mysql ]; then
  : "${MYSQL_ROOT_PASSWORD:?}"
  "$@" --initialize-insecure
  "$@" --daemonize --skip-networking
  mysql --user=root <<END
alter user root@localhost identified by '$MYSQL_ROOT_PASSWORD';
create user root@'%' identified by '$MYSQL_ROOT_PASSWORD';
grant all on *.* to root@'%' with grant option;
END
  MYSQL_PWD=$MYSQL_ROOT_PASSWORD mysqladmin --user=root shutdown
fi
# As in the official image, the volume has a link that leads out of it.
ln -sf /var/run/mysqld/mysqld.sock /var/lib/mysql/mysql.sock
exec "$@"
