#!/bin/bash
# Stands in for a running systemd in a throwaway root: runs the Exec lines of a service as its user. The real systemctl,
# renamed to systemctl.real, enables and disables units.
set -e
words=()
for argument; do [[ $argument == -* ]] || words+=("$argument"); done

value() { sed -n "s/^$1=//p" "$file"; }
run() {
  cd / && exec setpriv --reuid "$(value User)" --regid "$(value Group)" --clear-groups \
    env HOME=/ $(value Environment) sh -ac "$(value EnvironmentFile | sed 's/^-\(.*\)/[ ! -e \1 ] || . \1;/') exec $(value "$1")"
}
is_active() { [ -e "$pid" ] && kill -0 "$(cat "$pid")" 2>/dev/null; }
stop() {
  if is_active; then kill "$(cat "$pid")"; fi
  while is_active; do sleep 0.05; done
}
start() {
  if [[ $unit == *.timer ]] || is_active; then return; fi
  if [ "$(value Type)" = oneshot ]; then (run ExecStart); return; fi
  for directory in $(value StateDirectory | sed 's|^|/var/lib/|') $(value CacheDirectory | sed 's|^|/var/cache/|'); do
    install -d -m 750 -o "$(value User)" "$directory"
  done
  (run ExecStart) >>"/run/$unit.log" 2>&1 </dev/null &
  echo $! >"$pid"
}

case ${words[0]} in
  daemon-reload) exit ;;
  show) exec cat "/run/${words[1]}.pid" ;; # only MainPID is asked for
  start | stop | restart | reload | is-active) ;;
  enable)
    SYSTEMD_OFFLINE=1 systemctl.real enable "${words[@]:1}"
    [[ " $* " == *" --now "* ]] || exit 0
    words[0]=start
    ;;
  *) SYSTEMD_OFFLINE=1 exec systemctl.real "$@" ;;
esac
for unit in "${words[@]:1}"; do
  [[ $unit == *.* ]] || unit=$unit.service
  pid=/run/$unit.pid
  file=/etc/systemd/system/$unit
  [ -e "$file" ] || file=/usr/lib/systemd/system/$unit
  case ${words[0]} in
    start) start ;;
    stop) stop ;;
    restart) stop && start ;;
    reload) (run ExecReload) ;;
    is-active) is_active ;;
  esac
done
