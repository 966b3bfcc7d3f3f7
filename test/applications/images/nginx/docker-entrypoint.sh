#!/bin/bash
# Fills the templates with the variables that are set, and leaves nginx's own variables.
set -eu
shopt -s nullglob

for template in /etc/nginx/templates/*.template; do
  envsubst "$(compgen -e -P '$')" <"$template" >"/etc/nginx/conf.d/$(basename "$template" .template)"
done
exec "$@"
