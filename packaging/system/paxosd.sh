#!/paxosd/lib/paxosd/system/bin/sh
# shellcheck shell=dash source=packaging/system/node.sh
# Runs paxosd without any file of the surrounding system. This directory must be /paxosd; elsewhere, run bin/paxosd.
set -- -- /paxosd/lib/paxosd/dist/src/cli/paxosd.js "$@"
# A second shell would not see the original environment.
. /paxosd/lib/paxosd/system/bin/node
