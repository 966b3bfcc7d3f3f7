# Debian starts and enables the service of a package that it installs, but Trireme runs these programs itself. A drop-in
# blocks the start, and marks the service as new.
SERVICES="@UNITS@"

drop_in_of() { echo "/etc/systemd/system/$1.service.d/trireme-install.conf"; }

# Whether the machine had this service before the current run of apt.
had_service() {
  [ -e "/etc/systemd/system/$1.service" ] || [ -e "/usr/local/lib/systemd/system/$1.service" ] ||
    dpkg-query -W -f '${db:Status-Status} ${Config-Version}\n' "$1" "$1.io" 2>/dev/null | grep -qE '^(installed|triggers)| .'
}

block_new_services() {
  for service in $SERVICES; do
    if had_service "$service"; then continue; fi
    mkdir -p "/etc/systemd/system/$service.service.d"
    printf '# Exists only while Trireme is being installed.\n[Unit]\nConditionPathExists=!/\n' >"$(drop_in_of "$service")"
  done
}

disable_new_services() {
  for service in $SERVICES; do
    [ -e "$(drop_in_of "$service")" ] || continue
    if [ -e "/lib/systemd/system/$service.service" ] && command -v systemctl >/dev/null; then
      systemctl --quiet --no-reload disable "$service.service"
    fi
    rm "$(drop_in_of "$service")"
    rmdir --ignore-fail-on-non-empty "/etc/systemd/system/$service.service.d"
    unblocked=1
  done
  if [ -n "${unblocked:-}" ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
}
