#!/paxosd/lib/paxosd/system/bin/sh
# shellcheck shell=dash source=packaging/system/isolate.sh
# script-shell -c COMMAND: runs the command of script.sh, which ends with exec_restored.
. /paxosd/lib/paxosd/system/isolate.sh
export SHELL=/bin/sh
eval "$2"
