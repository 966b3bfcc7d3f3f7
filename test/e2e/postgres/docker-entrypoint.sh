#!/bin/sh
# Has the steps of the official image's entrypoint, in their order: it starts as root and continues as postgres, the
# variables and /docker-entrypoint-initdb.d act only on an empty folder, and `postgres` is found through PATH.
set -eu

case ${1:-} in -*) set -- postgres "$@" ;; esac
[ "$1" = postgres ] || exec "$@"

if [ -n "${POSTGRES_PASSWORD_FILE:-}" ]; then
  POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
  unset POSTGRES_PASSWORD_FILE
fi
export POSTGRES_PASSWORD="${POSTGRES_PASSWORD:-}" POSTGRES_USER="${POSTGRES_USER:-postgres}"
export POSTGRES_DB="${POSTGRES_DB:-$POSTGRES_USER}"

mkdir -p "$PGDATA"
chmod 700 "$PGDATA" || true
if [ "$(id -u)" = 0 ]; then
  find "$PGDATA" /var/run/postgresql ! -user postgres -exec chown postgres {} +
  exec gosu postgres "$0" "$@"
fi

sql() { psql -v ON_ERROR_STOP=1 --username="$POSTGRES_USER" --no-password --no-psqlrc "$@"; }

initialize() {
  if [ -z "$POSTGRES_PASSWORD" ] && [ "${POSTGRES_HOST_AUTH_METHOD:-}" != trust ]; then
    echo "error: the database is uninitialized, and POSTGRES_PASSWORD is not set" >&2
    exit 1
  fi
  (
    # initdb needs a name for its user.
    if ! id -un >/dev/null 2>&1; then
      echo "postgres:x:$(id -u):$(id -g)::/:/bin/false" >/dev/shm/passwd
      export LD_PRELOAD=libnss_wrapper.so NSS_WRAPPER_PASSWD=/dev/shm/passwd NSS_WRAPPER_GROUP=/etc/group
    fi
    echo "${POSTGRES_PASSWORD:-unused}" >/dev/shm/password
    eval "initdb --username=\"\$POSTGRES_USER\" --pwfile=/dev/shm/password ${POSTGRES_INITDB_ARGS:-}"
    rm -f /dev/shm/password /dev/shm/passwd
  )
  shift
  echo "host all all all ${POSTGRES_HOST_AUTH_METHOD:-$(postgres -C password_encryption "$@")}" >>"$PGDATA/pg_hba.conf"

  pg_ctl -o "$(for word in "$@"; do printf "'%s' " "$word"; done) -c listen_addresses='' -p ${PGPORT:-5432}" -w start
  [ "$POSTGRES_DB" = postgres ] || sql -d postgres -c "create database \"$POSTGRES_DB\""
  for file in /docker-entrypoint-initdb.d/*; do
    case $file in
      *.sh) if [ -x "$file" ]; then "$file"; else . "$file"; fi ;;
      *.sql) sql -d "$POSTGRES_DB" -f "$file" ;;
    esac
  done
  pg_ctl -m fast -w stop
}

[ -s "$PGDATA/PG_VERSION" ] || initialize "$@"
exec "$@"
