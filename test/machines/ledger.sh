#!/bin/sh
# A CGI program for the shop of the guides. `POST ?NUMBER` stores the number as a row and as an upload. `GET ?rows` and
# `GET ?uploads` list the numbers, and `GET ?release` shows a variable.
set -eu

# The timeout closes the connection. A cancelled commit would report success.
sql() { busybox timeout 5 psql "$DATABASE_URL" -XqAt -v ON_ERROR_STOP=1 -c "$1"; }

respond() {
  case "$REQUEST_METHOD $QUERY_STRING" in
  POST*) sql "insert into orders (note) values ('$QUERY_STRING')" && true >"/uploads/$QUERY_STRING" ;;
  *rows) sql 'select note from orders where note is not null' ;;
  *uploads) ls /uploads ;;
  *release) echo "$RELEASE" ;;
  esac
}

if body=$(respond); then
  printf 'Content-Type: text/plain\r\n\r\n%s' "$body"
else
  printf 'Status: 500 Internal Server Error\r\n\r\n'
fi
