#!/usr/bin/env bash
# The key-value command: `kvclient.sh SERVERS put KEY VALUE…` and `kvclient.sh SERVERS get KEY`.
source "${BASH_SOURCE%/*}/paxosd.sh"

readonly KEY_NOT_FOUND=1 USAGE=2

# shellcheck disable=SC2016 # the help text names a variable
readonly HELP='usage: kvclient.sh [options] SERVERS put KEY VALUE… | get KEY

Put and get keys of the key-value application of a paxosd cluster. SERVERS are HOST:PORT or PORT of any nodes,
separated by commas. Everything after KEY is the value. Nothing after -- is an option.

options:
  -V, --version     print the version
  --timeout-ms N    total timeout across all servers (default: 10000)
  --as FILE         client file for a cluster with a key (default: $PAXOSD_CLIENT)
  --ask ID:NO       session id and number of an earlier request to retry, with the same arguments
  -h, --help        print this help

Exit codes:
  0  success                    4  outcome unknown; prints the command that resolves it
  1  key not found              5  no server reachable; not executed
  2  usage error                6  executed, but the response is unavailable, invalid or not printed
  3  refused; not executed'

# Delay before the command reports on a terminal why it is still waiting.
readonly PROGRESS_DELAY_MS=1500

print_error() {
  paxosd_without_secrets "$1"
  # Ignore a closed pipe. The exit code reports the outcome.
  trap '' PIPE
  printf 'kvclient: %s\n' "$REPLY" >&2 2>/dev/null
}

misuse() {
  print_error "$1 (try --help)"
  exit "$USAGE"
}

# Parses an option and its operand. Fails if either is invalid.
take_option() {
  case $1 in
    --timeout-ms) [[ $2 =~ ^[1-9][0-9]{0,8}$ ]] && paxosd_timeout_ms=$2 ;;
    --ask) [[ $2 =~ ^[1-9][0-9]{0,15}:[1-9][0-9]{0,15}$ ]] && ask=$2 ;;
    *) return 1 ;;
  esac
}

# Separates `put k v --timeout-ms 100` into positional arguments and options. An option and its operand must
# be two arguments, so that a script's "$text" is never mistaken for one. Nothing after -- is an option.
split_words() {
  words=()
  while (($#)); do
    if [[ $1 == -- && $# -gt 1 && ${#words[@]} -le 2 ]]; then
      words+=("${@:2}")
      return
    elif (($# > 1)) && take_option "$1" "$2"; then
      shift
    else
      words+=("$1")
    fi
    shift
  done
}

# Exits if an argument is not valid UTF-8.
check_words() {
  local LC_ALL=C word byte shown
  local tail=$'[\x80-\xbf]'
  local character=$'[\x01-\x7f]|[\xc2-\xdf]'$tail$'|[\xe0-\xef]'$tail$tail$'|[\xf0-\xf4]'$tail$tail$tail
  for word; do
    [[ $word =~ ^($character)*$ ]] && continue
    shown=''
    while [[ -n $word ]]; do
      printf -v byte %d "'${word:0:1}"
      ((byte &= 0xff))
      if ((byte < 0x80)); then shown+=${word:0:1}; else _paxosd_utf8 "$byte" && shown+=$REPLY; fi
      word=${word:1}
    done
    misuse "\"$shown\" is not valid UTF-8: set the terminal to UTF-8, or convert it with iconv"
  done
}

# Encodes the request given by the arguments into $value.
write_request() {
  local operation=${1:-} key=${2:-} IFS=' '
  case $operation:$# in
    put:[012]) misuse "put needs a key and a value: put KEY VALUE…" ;;
    get:1) misuse 'get needs a key' ;;
    get:2 | put:*) ;;
    get:*) misuse 'get takes one key' ;;
    *) misuse "unknown operation \"$operation\": use put or get" ;;
  esac
  paxosd_quote "$key"
  value="{\"op\":\"$operation\",\"key\":$REPLY"
  if [[ $operation == put ]]; then
    paxosd_quote "${*:3}"
    value+=",\"value\":$REPLY"
  fi
  value+='}'
}

# Prints a response and exits with the corresponding code.
report() {
  local error=''
  _paxosd_message=()
  paxosd_parse "$paxosd_answer"
  if [[ ${_paxosd_message[ok]:-} == true && ${_paxosd_message[value]:-} == \"* ]]; then
    paxosd_unquote "${_paxosd_message[value]}"
    trap '' PIPE
    { error=$(printf '%s\n' "$REPLY" 2>&1 >&3); } 2>/dev/null 3>&1
    # A closed pipe, as in "… | head -c 10", or a closed descriptor is not an error.
    [[ -z $error || $error == *'Broken pipe' ]] && exit
    print_error "the request was executed, but the response cannot be printed: ${error##*: }"
    exit "$PAXOSD_EXECUTED"
  elif [[ ${_paxosd_message[ok]:-} == false && ${_paxosd_message[error]:-} == \"* ]]; then
    paxosd_unquote "${_paxosd_message[error]}"
    print_error "$REPLY"
    [[ $REPLY == 'not found' ]] && exit "$KEY_NOT_FOUND"
    exit "$PAXOSD_DEFINITE"
  fi
  print_error "the request was executed, but the response is not from a key-value application: $paxosd_answer"
  exit "$PAXOSD_EXECUTED"
}

# Quotes arguments for a POSIX shell.
quote() {
  local word
  for word; do
    [[ $word =~ ^[A-Za-z0-9_@%+=:,./-]+$ ]] || word="'${word//\'/\'\\\'\'}'"
    printf ' %s' "$word"
  done
}

explain() {
  local status=$1 own=() dashes=() count=${#words[@]} given=("${words[@]}") id=$paxosd_id no=$paxosd_no
  # A TLS connection would otherwise outlive this process.
  paxosd_close
  case $status in
    "$PAXOSD_UNKNOWN")
      split_words "${given[@]}"
      ((${#words[@]} == count)) || dashes=(--)
      [[ -z $file ]] || own=(--as "$file")
      print_error "$paxosd_code: $paxosd_text
The request may have been executed (id $id, no $no). This command returns its response, or executes it if it was not:
 $(quote kvclient "${own[@]}" --ask "$id:$no" "${dashes[@]}" "$servers" "${given[@]}")"
      ;;
    "$PAXOSD_EXECUTED") print_error "$paxosd_code: $paxosd_text"$'\nThe request was executed.' ;;
    *) print_error "$paxosd_code: $paxosd_text"$'\nThe request was not executed.' ;;
  esac
  exit "$status"
}

# Reports once on a terminal why the command is still waiting.
# shellcheck disable=SC2317 # called through $paxosd_on_trouble
complain() {
  [[ -t 2 && $has_reported == 0 ]] || return 0
  _paxosd_now
  ((REPLY - began_ms >= PROGRESS_DELAY_MS)) || return 0
  has_reported=1
  print_error "$1"$'\n'"Retrying for up to $paxosd_timeout_ms ms in total."
}

file='' ask='' words=() has_reported=0
check_words "$@"
while [[ ${1:-} == -* && $1 != -- ]]; do
  case $1 in
    -h | --help) trap '' PIPE && printf '%s\n' "$HELP" 2>/dev/null || exit 0 && exit 0 ;;
    -V | --version) printf '%s\n' "$PAXOSD_VERSION" && exit ;;
    --as) file=${2:-} PAXOSD_CLIENT=${2:-} ;;
    --*=*) set -- "${1%%=*}" "${1#*=}" "${@:2}" && continue ;;
    *) take_option "$1" "${2:-}" || misuse "unknown option or invalid value: $1 ${2:-}" ;;
  esac
  shift 2 || shift
done
if [[ ${1:-} == -- ]]; then
  words=("${@:3}")
  shift
else
  split_words "${@:2}"
fi
servers=${1:-}
write_request "${words[@]}"
paxosd_open "$servers" || misuse "$paxosd_text"
_paxosd_now
began_ms=$REPLY paxosd_on_trouble=complain
if [[ -n $ask ]]; then
  paxosd_ask_again "${ask%:*}" "${ask#*:}" "$value"
elif [[ ${words[0]} == get ]]; then
  paxosd_read "$value"
else
  paxosd_request "$value"
fi || explain $?
paxosd_close
report
