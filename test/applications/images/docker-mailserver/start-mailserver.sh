#!/bin/sh
# Configures and starts Dovecot and Postfix. A failure stops the container.
set -eu
trap 'kill 1' EXIT

name=$(hostname --fqdn)
if [ "$name" = "${name#*.}" ]; then
  echo "the host name $name has no domain" >&2
  exit 1
fi
postconf "myhostname=$name"
sed 's/|/:/; s/$/:5000:5000::::/' /tmp/docker-mailserver/postfix-accounts.cf >/etc/dovecot/userdb

# The state moves into one volume. Postfix's queue has several owners, sockets, and folders with setgid.
for folder in spool/postfix lib/postfix lib/dovecot; do
  state=/var/mail-state/$(echo "$folder" | tr / -)
  [ -d "$state" ] || cp -a "/var/$folder" "$state"
  rm -rf "/var/$folder"
  ln -s "$state" "/var/$folder"
done
chown -R docker:docker /var/mail
rm -f /var/run/dovecot/master.pid

supervisorctl start dovecot postfix
exec tail -n 0 -F /var/log/mail/mail.log
