#!/usr/bin/env bash
# An application that prints every value and returns it as the response.
source "${BASH_SOURCE%/*}/paxosd.sh"

# shellcheck disable=SC2317 # called by paxosd_run_app
print_update() {
  paxosd_quote "$1"
  printf 'entry %d, client %d, request %d: %s\n' "$paxosd_entry" "$paxosd_id" "$paxosd_no" "$REPLY" || exit 1
  paxosd_answer=$1
}

paxosd_run_app print_update -- "$@"
