#!/usr/bin/env bash
# Test driver for the transcript: exposes the client on stdin and stdout, or runs an application
# (clients/README.md, "Driver"). Its settings are the strictest that scripts commonly use.
set -euo pipefail
shopt -s failglob
IFS=$'\n\t'
source "${BASH_SOURCE%/*}/paxosd.sh"

declare -A inputs=() asked=()

# Prints the result of a call.
report() {
  local status=$1 call=$2 certainty
  if ((status == 0)); then
    paxosd_quote "$paxosd_answer"
    printf '%s\n' "{\"call\":$call,\"answer\":$REPLY,\"entry\":$paxosd_entry,\"id\":$paxosd_id,\"no\":$paxosd_no}"
    return
  fi
  case $status in
    "$PAXOSD_UNKNOWN") certainty=unknown ;;
    "$PAXOSD_EXECUTED") certainty=executed ;;
    *) certainty=definite ;;
  esac
  paxosd_quote "$paxosd_code"
  printf '%s\n' "{\"call\":$call,\"error\":\"$certainty\",\"code\":$REPLY,\"id\":$paxosd_id,\"no\":$paxosd_no}"
}

# Prints each result of a watch until the process is killed.
watch() {
  local call=$1
  # shellcheck disable=SC2317 # called by paxosd_watch
  print_news() {
    paxosd_quote "$paxosd_answer"
    printf '%s\n' "{\"call\":$call,\"news\":$REPLY,\"entry\":$paxosd_entry}"
  }
  local status=0
  paxosd_watch "$2" print_news || status=$?
  report "$status" "$call"
}

# Executes the calls of one client sequentially, in its own process.
serve() {
  local line value call id no other status watching='' default_ms=$paxosd_timeout_ms
  # Close the inherited input pipes of other clients, or they would never see the end of their input.
  for other in "${inputs[@]}"; do
    other=${other%:*}
    exec {other}>&-
  done
  while IFS= read -r line; do
    paxosd_parse "$line"
    call=${_paxosd_message[call]:-} status=0
    paxosd_unquote "${_paxosd_message[value]:-}" && value=$REPLY
    paxosd_timeout_ms=${_paxosd_message[timeout_ms]:-$default_ms}
    case ${_paxosd_message[do]} in
      '"open"')
        paxosd_silence_ms=${_paxosd_message[silence_ms]:-$paxosd_silence_ms} default_ms=$paxosd_timeout_ms
        paxosd_unquote "${_paxosd_message[servers]}"
        paxosd_open "$REPLY" "${_paxosd_message[session.id]:-0}" "${_paxosd_message[session.no]:-1}"
        continue
        ;;
      '"watch"')
        watch "$call" "$value" &
        watching=$!
        continue
        ;;
      '"request"') paxosd_request "$value" ;;
      '"read"') paxosd_read "$value" ;;
      '"query"') paxosd_query "${_paxosd_message[entry]}" ;;
      '"outcome"')
        value=${asked[${_paxosd_message[of]}]} id=${value%%:*} value=${value#*:}
        no=${value%%:*} value=${value#*:}
        paxosd_ask_again "$id" "$no" "$value"
        ;;
    esac || status=$?
    report "$status" "$call"
    asked[$call]=$paxosd_id:$paxosd_no:$value
  done
  [[ -z $watching ]] || kill "$watching" 2>/dev/null || :
  paxosd_close
}

# The test application. Its responses echo the request.
answer() {
  case $1 in
    'refuse me') paxosd_refuse 'no such thing' ;;
    crash)
      echo 'as asked' >&2
      exit 1
      ;;
    *) paxosd_answer="$paxosd_id.$paxosd_no@$paxosd_entry $1" ;;
  esac
}

answer_read() {
  answer "$1"
  [[ $paxosd_answer == error:* ]] || paxosd_answer+='?'
}

read_in_time() {
  answer "$1"
  [[ $paxosd_answer == error:* ]] || paxosd_answer+=" at $paxosd_time_ms"
}

answer_in_time() {
  local i times=1
  [[ $1 != many* ]] || times=257
  for ((i = 0; i < times; i++)); do paxosd_later "$1" $((paxosd_time_ms + 5)) || return 0; done
  paxosd_later old
  paxosd_call c "$1" $((paxosd_time_ms + 7))
  paxosd_call d "$1"
  read_in_time "$1"
}

hear() {
  paxosd_call heard "$1:$paxosd_called:$paxosd_outcome:$paxosd_printed"
}

drive() {
  local line client call to
  while IFS= read -r line; do
    paxosd_parse "$line"
    client=${_paxosd_message[client]} call=${_paxosd_message[call]:-}
    [[ ${_paxosd_message[do]} != '"open"' ]] || {
      exec {to}> >(serve)
      inputs[$client]=$to:$!
    }
    to=${inputs[$client]%:*}
    if [[ ${_paxosd_message[do]} == '"close"' ]]; then
      exec {to}>&-
      wait "${inputs[$client]#*:}" || :
      printf '%s\n' "{\"call\":$call,\"closed\":true}"
    else
      printf '%s\n' "$line" >&"$to"
    fi
  done
}

case ${1:-} in
  app) paxosd_run_app answer -- "$@" ;;
  reading-app) paxosd_run_app answer --read answer_read -- "$@" ;;
  later-app) paxosd_run_app answer_in_time --read read_in_time --later hear -- "$@" ;;
  *) drive ;;
esac
