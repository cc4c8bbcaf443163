# shellcheck shell=bash
# A client of a paxosd cluster, and a kit for applications that a cluster runs: bash 4.4 or later, and nothing else.
# At a cluster with a key, openssl as well. README.md beside this file has examples; clients/README.md is the contract.
#
#   source paxosd.sh
#   paxosd_open 7001,7002,7003
#   paxosd_request 'hello' && echo "$paxosd_answer"
#
# A request ends with 0, or with what kvclient ends with: $PAXOSD_DEFINITE, $PAXOSD_UNKNOWN, $PAXOSD_UNREACHABLE or
# $PAXOSD_EXECUTED. Everything is one thing after the other: the next request waits for the answer to this one.

readonly PAXOSD_VERSION=0.4.0
readonly PAXOSD_DEFINITE=3 PAXOSD_UNKNOWN=4 PAXOSD_UNREACHABLE=5 PAXOSD_EXECUTED=6

# Options, in milliseconds: how long a request may take with all reconnecting, how long one node may take to answer the
# hello, and how long it may be silent while a request waits.
paxosd_timeout_ms=10000 paxosd_greeting_ms=2000 paxosd_silence_ms=3000

# What the last request has brought: the answer and its place in the log, or a code and what was said with it. And its
# session and number, by which it can be asked again.
paxosd_answer='' paxosd_entry=0 paxosd_code='' paxosd_text='' paxosd_id=0 paxosd_no=0

# Called after each node that doesn't serve, with the reason; for programs that want to show it. Variables that it sets have to
# be its own, by `local`, or bear a name of the program's.
paxosd_on_trouble=:

_paxosd_folder=${BASH_SOURCE[0]%/*}
[[ $_paxosd_folder != "${BASH_SOURCE[0]}" ]] || _paxosd_folder=.
for _paxosd_part in json connection key client watch app; do
  # shellcheck source=/dev/null
  source "$_paxosd_folder/lib/$_paxosd_part.sh" || return
done
