#!/bin/sh
# Refuses to replace or remove the package while it is in use. A running node loads modules and starts child processes
# from these files, so it would mix two releases. Stopping it here could take a cluster's majority down.
set -eu

pids=
for exe in /proc/[0-9]*/exe; do
  # shellcheck disable=SC3013 # every /bin/sh of Debian has -ef
  if [ "$exe" -ef /usr/lib/paxosd/runtime/bin/node ]; then
    pid=${exe#/proc/}
    pid=${pid%/exe}
    # "paxosd setup --upgrade" takes this name once it has loaded all of its modules.
    [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = paxosd-upgrade ] || pids="$pids $pid"
  fi
done
[ -n "$pids" ] || exit 0

echo "cannot upgrade or remove paxosd while it is running (pid$pids). Stop the nodes on this machine, for example with" \
  "\"systemctl stop 'paxosd*'\", and repeat the command. Upgrade one machine at a time, or use" \
  "\"paxosd setup NAME --upgrade FILE\"." >&2
exit 1
