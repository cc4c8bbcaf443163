# shellcheck shell=bash disable=SC2034
# The paxosd client library and application SDK. Requires bash 4.4 or later, and openssl for a cluster with a
# key. See README.md in this directory for examples and clients/README.md for the specification.
#
#   source paxosd.sh
#   paxosd_open 7001,7002,7003
#   paxosd_request 'hello' && echo "$paxosd_answer"
#
# A request returns 0 or one of the exit codes of kvclient: $PAXOSD_DEFINITE, $PAXOSD_UNKNOWN,
# $PAXOSD_UNREACHABLE or $PAXOSD_EXECUTED. Requests are synchronous; there is no pipelining.
#
# Bash scopes variables dynamically, so a local one would hide the script's variable from its callbacks, and fail
# if that is read-only. Local variables therefore have the prefix _px_. No code depends on the script's IFS.

readonly PAXOSD_VERSION=2.0.0
readonly PAXOSD_DEFINITE=3 PAXOSD_UNKNOWN=4 PAXOSD_UNREACHABLE=5 PAXOSD_EXECUTED=6

# Options in milliseconds: the request timeout including all reconnections, the handshake timeout of one node,
# and the time for which a node may be unresponsive while a request is pending.
paxosd_timeout_ms=10000 paxosd_greeting_ms=2000 paxosd_silence_ms=3000

# The result of the last request: the response and its log entry, or an error code and text. The session id
# and request number allow a retry.
paxosd_answer='' paxosd_entry=0 paxosd_code='' paxosd_text='' paxosd_id=0 paxosd_no=0

# A function that is called with the reason after each failed attempt.
paxosd_on_trouble=:

_paxosd_folder=${BASH_SOURCE[0]%/*}
[[ $_paxosd_folder != "${BASH_SOURCE[0]}" ]] || _paxosd_folder=.
source "$_paxosd_folder/lib/json.sh" || return
source "$_paxosd_folder/lib/connection.sh" || return
source "$_paxosd_folder/lib/key.sh" || return
source "$_paxosd_folder/lib/client.sh" || return
source "$_paxosd_folder/lib/watch.sh" || return
source "$_paxosd_folder/lib/app.sh" || return
