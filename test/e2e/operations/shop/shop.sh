#!/bin/sh
# The application of the guides, with the commands `serve` and `migrate`. From version 10 on, `start` does both, and
# refuses the data of a later version. Without a command, it is the CGI program of `serve`: a POST places an order, and
# each response has the version and the number of orders.
set -eu

sql() { psql "$DATABASE_URL" -XqAt -v ON_ERROR_STOP=1 "$@"; }
fail() { echo "error: $1" >&2 && exit 1; }

case ${1:-} in
serve)
  trap exit TERM
  busybox httpd -f -p 8000 -h /app &
  wait
  ;;
migrate)
  sql -c 'create table if not exists orders (id serial primary key)'
  case $VERSION in
  2) sql -c 'alter table orders add column if not exists note text' ;;
  3) sql -c 'alter table orders add column customer text not null' ;;
  4) sql -c 'delete from orders' ;;
  esac
  ;;
start)
  sql -c 'create table if not exists orders (id serial primary key, note text)'
  sql -c 'create table if not exists migrations (version int primary key)'
  newest=$(sql -c 'select coalesce(max(version), 0) from migrations')
  if [ "$newest" -gt "$VERSION" ]; then fail "the database has the schema of version $newest"; fi
  sql -c "insert into migrations values ($VERSION) on conflict do nothing"
  if [ "$VERSION" = 12 ]; then fail "cannot load the extensions"; fi
  echo "version $VERSION has migrated the database"
  exec "$0" serve
  ;;
*)
  if { [ "$REQUEST_METHOD" = GET ] || sql -c 'insert into orders default values'; } &&
    count=$(sql -c 'select count(*) from orders'); then
    printf 'Content-Type: text/plain\r\n\r\nversion %s, orders: %s\n' "$VERSION" "$count"
  else
    printf 'Status: 500 Internal Server Error\r\n\r\n'
  fi
  ;;
esac
