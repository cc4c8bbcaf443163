#!/usr/bin/env bash
# Buys in a background job and in command substitutions, after the script has opened its session.
# shellcheck disable=SC2034,SC2154 source=/dev/null # the library defines and reads these variables
source "${BASH_SOURCE[0]%/*}/../../../../clients/shell/paxosd.sh"
paxosd_timeout_ms=60000
paxosd_open "$SERVERS" && paxosd_query 0 || exit

buy() {
  paxosd_request ticket
  (($? != PAXOSD_UNKNOWN)) || paxosd_ask_again "$paxosd_id" "$paxosd_no" ticket
  echo "$1 ${paxosd_answer:-$paxosd_code}"
}

{
  until [[ -e $STOP ]]; do buy job; done
  echo 'job done'
} &
until [[ -e $STOP ]]; do
  line=$(buy substitution) && echo "$line"
  buy script
done
printf '%s done\n' substitution script
wait
