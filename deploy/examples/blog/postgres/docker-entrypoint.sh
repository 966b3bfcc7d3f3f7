#!/bin/sh
# Like the entrypoint of the official image, this initializes an empty volume, and then replaces itself with its
# arguments. Standbys depend on both. It also sets the password of the application's role from the mounted Secret, now
# and whenever the file changes.
set -eu

[ "$1" = postgres ] || exec "$@"
password_file=/run/secrets/password

if [ ! -e "$PGDATA/PG_VERSION" ]; then
  # Delete the remains of an interrupted initialization.
  rm -rf "$PGDATA.new"
  initdb --pgdata="$PGDATA.new" --username=postgres --auth=peer --encoding=UTF8 --no-locale --no-instructions
  # The superuser can only connect from inside the container; network connections require a password.
  echo "host all all all scram-sha-256" >>"$PGDATA.new/pg_hba.conf"
  # Otherwise a failure of the machine in the next seconds loses that line, or the new name.
  sync "$PGDATA.new/pg_hba.conf"
  mv -T "$PGDATA.new" "$PGDATA"
  sync "${PGDATA%/*}"
fi
chmod 700 "$PGDATA"

# psql reads the file itself, so that the password appears in no command line or log.
set_password() {
  psql --quiet --no-psqlrc --host=/run/postgresql --username=postgres --dbname=postgres --set=ON_ERROR_STOP=1 <<'SQL'
\set password `cat /run/secrets/password`
select not exists (select from pg_roles where rolname = 'blog') as fresh \gset
\if :fresh
create role blog login;
\endif
set password_encryption = 'scram-sha-256';
alter role blog password :'password';
select not exists (select from pg_database where datname = 'blog') as fresh \gset
\if :fresh
create database blog owner blog;
\endif
SQL
}

is_primary() {
  [ ! -e "$PGDATA/standby.signal" ] && pg_isready --quiet --host=/run/postgresql
}

known=
while sleep 1; do
  now=$(sha256sum <"$password_file")
  if [ "$now" != "$known" ] && is_primary && set_password; then
    known=$now
    echo "set password of role blog from $password_file"
  fi
done &

exec "$@"
