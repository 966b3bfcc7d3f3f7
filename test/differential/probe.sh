#!/bin/sh
# The program of every container. It prints what it observes as lines of the form ASPECT=VALUE.

# Prints the mounted folders below /data.
mounts() {
  while read -r _ path _; do
    case $path in /data/*) echo "$path" ;; esac
  done </proc/mounts
}

# Creates a file in the volumes. Either side may choose any replica, so it leaves the volumes of one replica alone.
record() {
  for path in $(mounts); do
    case $path in /data/anonymous | /data/image) ;; *) touch "$path/$1" ;; esac
  done
}

# Exits. After `linger`, it records the signal, and whether the grace period has let it finish.
stop() {
  if [ -e "/dev/shm/linger-$START" ]; then
    read -r label <"/dev/shm/linger-$START"
    record "$label-$NAME-$1"
    sleep "${X_LINGER:-1}"
    record "$label-$NAME-finished"
  fi
  exit 0
}

describe() {
  echo "variables=${X_PLAIN-unset},${X_PASSWORD-unset},${X_FILE-unset},$HOME"
  echo "user=$(id -u):$(id -g) in $1"
  [ -w /tmp ] && echo "writable=yes"
  for pair in file=/mounted/app.conf folder=/mounted/site/index.html secret=/run/secrets/key; do
    [ -e "${pair#*=}" ] && read -r line <"${pair#*=}" && echo "${pair%=*}=$line"
  done
  read -r line </proc/sys/kernel/hostname
  case $line in host?*) echo "hostname=$line $(hostname -f)" ;; esac
}

# Prints what Docker gives each container, although no key of the file asks for it.
defaults() {
  [ -e /.dockerenv ] && echo "dockerenv=yes"
  echo "kubernetes=${KUBERNETES_SERVICE_HOST-unset}"
  echo "inherited=${TRIREME_OF_THE_SHELL-unset} $(umask) $(ulimit -s) $(ulimit -t)"
  for name in ping_group_range ip_unprivileged_port_start; do
    echo "$name=$(cat "/proc/sys/net/ipv4/$name")"
  done
  while read -r name value; do
    case $name in CapBnd: | NoNewPrivs:) echo "$name=$value" ;; esac
  done </proc/self/status
  while read -r _ path type _; do
    case $path in /memory | /scratch | /dev/shm) echo "type:$path=$type" ;; esac
  done </proc/mounts
}

# Prints the paths below a folder with their types, modes and contents.
tree() {
  cd "$1" || return
  find . -mindepth 1 -name '*.log' -prune -o -print | sort | while read -r path; do
    if [ -L "$path" ]; then echo "$path->$(readlink "$path")"
    elif [ -d "$path" ]; then echo "$path/"
    else echo "$path:$(stat -c %a "$path"):$(cat "$path")"
    fi
  done | tr '\n' ' '
}

if [ -n "${QUERY_STRING:-}" ]; then
  printf 'Content-Type: text/plain\r\n\r\n'
  IFS=,
  # shellcheck disable=SC2086
  set -- $QUERY_STRING
  unset IFS
fi

case $1 in
serve)
  trap 'stop TERM' TERM
  trap 'stop USR2' USR2
  trap 'exit "$(cat /dev/shm/code)"' USR1
  read -r START </proc/sys/kernel/random/uuid
  export START NAME="$2" FOLDER="$PWD" KEPT_FILES=no KEPT_TMPFS=no
  [ -e /tmp/started ] && KEPT_FILES=yes
  [ -e /scratch/started ] && KEPT_TMPFS=yes
  touch /tmp/started /scratch/started 2>/dev/null
  for path in $(mounts); do [ -e "$path/$NAME" ] || touch "$path/$NAME"; done
  echo "log=$NAME ${X_PLAIN:-}"
  # Port 8081 is never published or exposed.
  httpd -p 8080 -h /www
  httpd -f -p 8081 -h /www &
  wait
  ;;
once)
  describe "$PWD"
  defaults
  echo "input=$(cat)"
  record "$2"
  exit "$3"
  ;;
mark)
  for path in $(mounts); do [ -e "$path/marked" ] || touch "$path/marked"; done
  echo marked
  ;;
hook) echo "hook:$2=$(id -u) in $PWD with ${X_HOOK-unset}" >"/tmp/hook-$2" ;;
name) echo "$NAME" ;;
crash) echo "$2" >/dev/shm/code && kill -USR1 1 ;;
linger) echo "$2" >"/dev/shm/linger-$START" ;;
sicken) : >/dev/shm/failures && : >/dev/shm/sick ;;
heal) rm /dev/shm/sick ;;
check)
  [ -e /dev/shm/sick ] || exit 0
  cat /proc/uptime >>/dev/shm/failures
  exit 1
  ;;
checks)
  # Load only lengthens the pauses, so a short one is never an accident.
  awk 'NR > 1 && $1 - last < 3 { early = 1 } { last = $1 }
    END { print (early ? "checked early" : NR < 3 ? "checked too seldom" : "checked at the interval") }' /dev/shm/failures
  ;;
tree) tree "$2" ;;
observe)
  printf 'name=%s\nstart=%s\nkept-files=%s\nkept-tmpfs=%s\n' "$NAME" "$START" "$KEPT_FILES" "$KEPT_TMPFS"
  describe "$FOLDER"
  defaults
  cat /tmp/hook-* 2>/dev/null
  for path in $(mounts); do
    cd "$path" && echo "$path=" ./* && stat -c "owner:$path=%u
mode:$path=%a" .
  done
  shift
  # Each peer is LABEL=HOST:PORT.
  for peer; do
    target=${peer#*=}
    echo "reaches:${peer%=*}=$(printf 'GET /cgi-bin/probe?name HTTP/1.0\r\n\r\n' | nc -w 2 "${target%:*}" "${target#*:}" 2>/dev/null | tail -n 1)" &
  done
  wait
  ;;
esac
