#!/paxosd/lib/paxosd/system/bin/sh
# shellcheck shell=dash source=packaging/system/isolate.sh
# Runs script(1) of util-linux, which creates the terminal for "paxosd exec", and passes its command to $SHELL.
. /paxosd/lib/paxosd/system/isolate.sh
export SHELL=/paxosd/lib/paxosd/system/bin/script-shell
exec_isolated /paxosd/lib/paxosd/system/lib/script "$@"
