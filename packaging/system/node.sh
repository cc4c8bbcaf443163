#!/paxosd/lib/paxosd/system/bin/sh
# shellcheck shell=dash source=packaging/system/isolate.sh
# Runs the bundled Node.js with the bundled C library, and without the image's OpenSSL configuration.
. /paxosd/lib/paxosd/system/isolate.sh
exec_isolated /paxosd/lib/paxosd/runtime/bin/node --openssl-config=/dev/null --require /paxosd/lib/paxosd/system/preload.cjs "$@"
