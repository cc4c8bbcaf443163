# shellcheck shell=bash disable=SC2034
# The application SDK (clients/README.md, "Application").

# The application's functions.
_paxosd_handle='' _paxosd_reader='' _paxosd_save='' _paxosd_load='' _paxosd_digest='' _paxosd_later='' _paxosd_is_handling=0

# The alarms and calls of the current response as JSON, and their count. The count is empty if nothing can be
# scheduled.
_paxosd_alarms='' _paxosd_calls='' _paxosd_actions=''

# A node rejects a response with more alarms and calls, or with a longer line. The line limit is
# PAXOS_MAX_LINE_BYTES if that is a positive integer.
_PAXOSD_MAX_ACTION_BYTES=1310720
[[ ! ${PAXOS_MAX_LINE_BYTES:-} =~ ^0*([1-9][0-9]{0,17})$ ]] || _PAXOSD_MAX_ACTION_BYTES=${BASH_REMATCH[1]}
# The rest of the line is for the other fields, and for an error in place of the value.
_PAXOSD_MAX_ACTION_BYTES=$((_PAXOSD_MAX_ACTION_BYTES - 512))
readonly _PAXOSD_MAX_ACTIONS=256 _PAXOSD_MAX_ACTION_COST=1048576 _PAXOSD_MAX_ACTION_BYTES
readonly _PAXOSD_ACTION_LIMIT="one response can have at most $_PAXOSD_MAX_ACTIONS alarms and calls, of $_PAXOSD_MAX_ACTION_BYTES bytes together with its value"
# The limit that the current response has exceeded, if any.
_paxosd_action_bytes=0 _paxosd_limit=''

# Rejects the current value with the error $1, which becomes the response on every node.
paxosd_refuse() {
  paxosd_answer="error: $1" _paxosd_is_refused=1
}

# Schedules an alarm that passes the value $1 to the --later function at $2, in milliseconds since the Unix
# epoch, or immediately if that is in the past. An existing alarm with the same value is rescheduled, or
# cancelled if $2 is omitted. Like paxosd_call, it returns 1 if the response is full. The request then fails,
# and its earlier alarms and calls remain in effect.
paxosd_later() {
  _paxosd_check_action "${2:-}"
  paxosd_quote "$1"
  _paxosd_object value "$REPLY" at_ms "$_paxosd_at_ms"
  _paxosd_reserve "$REPLY" "$1" || return 1
  _paxosd_alarms+=,$REPLY
}

# Makes the leader perform the call named $1 (`--call NAME=…`) with the value $2. The --later function
# receives the result. After $3, in milliseconds since the Unix epoch, the outcome is unknown.
paxosd_call() {
  local _px_name
  _paxosd_check_action "${3:-}"
  paxosd_quote "$1" && _px_name=$REPLY
  paxosd_quote "$2"
  _paxosd_object name "$_px_name" value "$REPLY" until_ms "$_paxosd_at_ms"
  _paxosd_reserve "$REPLY" "$2" || return 1
  _paxosd_calls+=,$REPLY
}

# Counts the encoded alarm or call $1, whose value is $2, against the limits. Once one has been refused, so are all
# later ones.
_paxosd_reserve() {
  local LC_ALL=C
  _paxosd_actions=$((_paxosd_actions + 1)) _paxosd_action_bytes=$((_paxosd_action_bytes + ${#1} + 1))
  [[ -z $_paxosd_limit ]] || return 1
  if _paxosd_is_oversized "$2"; then
    _paxosd_limit="the value of an alarm or call can have a size of at most $_PAXOSD_MAX_ACTION_COST"
  elif ((_paxosd_actions > _PAXOSD_MAX_ACTIONS || _paxosd_action_bytes > _PAXOSD_MAX_ACTION_BYTES)); then
    _paxosd_limit=$_PAXOSD_ACTION_LIMIT
  fi
  [[ -z $_paxosd_limit ]]
}

# Whether the value $1 exceeds the size limit (spec.md, "Maximum value size"). The first byte of a character counts
# for all its bytes, and a character of four bytes is two UTF-16 units.
_paxosd_is_oversized() {
  local LC_ALL=C _px_piece _px_rest _px_cost=0
  ((6 * ${#1} > _PAXOSD_MAX_ACTION_COST)) || return 1
  _paxosd_cut "$1"
  for _px_piece in "${_paxosd_pieces[@]}"; do
    _px_piece=${_px_piece//[$'\x80'-$'\xbf']/}
    _px_rest=${_px_piece//[$'\xf0'-$'\xff']/}
    _px_cost=$((_px_cost + 12 * (${#_px_piece} - ${#_px_rest})))
    _px_piece=${_px_rest//[$'\x01'-$'\x1f'$'\x7f'-$'\xef'\<\>\&]/}
    _px_cost=$((_px_cost + 6 * (${#_px_rest} - ${#_px_piece})))
    _px_rest=${_px_piece//[\"\\\/]/}
    _px_cost=$((_px_cost + 2 * ${#_px_piece} - ${#_px_rest}))
  done
  ((_px_cost > _PAXOSD_MAX_ACTION_COST))
}

# Checks that an alarm or call is allowed, and validates its time.
_paxosd_check_action() {
  local _px_why=''
  _paxosd_at_ms=$1
  if [[ -z $_paxosd_actions ]]; then
    _px_why='require --later and are allowed only while a value is handled, not in a read or afterwards'
  elif [[ ! $1 =~ ^-?[0-9]*$ ]]; then
    _px_why="take a time in milliseconds since 1970, not $1"
  elif [[ $1 == -* || $1 =~ ^0+$ ]]; then
    _paxosd_at_ms=1 # in the past; 0 would mean no time
  elif ((${#1} > 15)); then
    _paxosd_at_ms=999999999999999 # effectively never, and within the protocol's range
  elif [[ -n $1 ]]; then
    _paxosd_at_ms=$((10#$1))
  fi
  [[ -z $_px_why ]] || {
    echo "paxosd_later and paxosd_call $_px_why" >&2
    exit 1
  }
}

# Runs an application process:
#
#   paxosd_run_app FUNCTION [--read FUNCTION] [--save FUNCTION --load FUNCTION [--digest FUNCTION]]
#     [--later FUNCTION] -- "$@"
#
# The first function receives each value of the log in order and stores the response in $paxosd_answer.
# $paxosd_id, $paxosd_no and $paxosd_entry hold the session id, request number and log entry. The function
# must be deterministic: no clock except $paxosd_time_ms, no $RANDOM, and no files that other processes
# change. --read handles reads, in a subshell: if it exits, only that read fails. --save and --load write and
# read the snapshot file $1. Given a saved file, --digest prints something that is equal for equal states, in a
# subshell. The nodes compare its hash instead of the file.
#
# --later handles an expired alarm (paxosd_later) or the result of a call (paxosd_call): $paxosd_called is the
# name, $paxosd_outcome is done, refused or unknown, and $paxosd_printed is the output. With --later,
# $paxosd_time_ms is the time at which the value was logged, in milliseconds since the Unix epoch. It is the
# same on every node and in every replay, and never decreases.
#
# The script's own arguments follow --. They include the node's address.
paxosd_run_app() {
  local _paxosd_host=${PAXOS_ADDR:-} _paxosd_port=${PAXOS_PORT:-}
  _paxosd_handle=$1
  shift
  while (($#)) && [[ $1 != -- ]]; do
    case $1 in
      --read) _paxosd_reader=$2 ;;
      --save) _paxosd_save=$2 ;;
      --load) _paxosd_load=$2 ;;
      --digest) _paxosd_digest=$2 ;;
      --later) _paxosd_later=$2 ;;
      *) echo "paxosd_run_app: unknown option $1" >&2 && exit 1 ;;
    esac
    shift 2
  done
  while (($#)); do
    case ${1/#--/-} in
      -paxos_addr=*) _paxosd_host=${1#*=} ;;
      -paxos_port=*) _paxosd_port=${1#*=} ;;
      -paxos_addr) _paxosd_host=${2:-} ;;
      -paxos_port) _paxosd_port=${2:-} ;;
    esac
    shift
  done
  if [[ -z $_paxosd_host || -z $_paxosd_port ]]; then
    echo 'missing node address: pass -paxos_addr=A -paxos_port=P, or set PAXOS_ADDR and PAXOS_PORT' >&2
    exit 1
  fi
  paxosd_use_credentials "${PAXOSD_CLIENT:-}" || {
    echo "$paxosd_text" >&2
    exit 1
  }
  _paxosd_on_pipe=$(trap -p PIPE)
  _paxosd_add_to_exit "$(trap -p EXIT)"
  _paxosd_serve "$_paxosd_host:$_paxosd_port"
  exit
}

# Adds an EXIT trap that reports the entry being handled. It runs after the script's own trap, given in $1 as
# `trap -p` prints it.
_paxosd_add_to_exit() {
  eval "set -- $1"
  trap "${3:-}"$'\n_paxosd_report_exit' EXIT
}

# Reports an exit from within a handler, which happens on every node.
_paxosd_report_exit() {
  ((_paxosd_is_handling == 0)) || echo "the application exited at entry $paxosd_entry" >&2
}

# Handles values until the node closes the connection.
_paxosd_serve() {
  _paxosd_connect "$1"
  # With a token, no session is needed.
  [[ -n $_paxosd_file ]] || _paxosd_send type 11
  _paxosd_send type 13 reads "${_paxosd_reader:+true}" saves "${_paxosd_save:+true}" later "${_paxosd_later:+true}"
  while :; do
    _paxosd_receive 3600000 || {
      (($? == 2)) || continue
      _paxosd_disconnect
      ((_paxosd_is_there)) || echo "cannot connect to the node at $1: $paxosd_text" >&2
      return $((!_paxosd_is_there))
    }
    if [[ -n ${_paxosd_message[save]:-}${_paxosd_message[load]:-} ]]; then
      _paxosd_save_or_load
    elif [[ ${_paxosd_message[type]:-} == 12 ]]; then
      _paxosd_apply
    elif [[ ${_paxosd_message[type]:-} == 16 ]]; then
      paxosd_unquote "${_paxosd_message[error]:-}"
      echo "error from the node: $REPLY" >&2
    fi
  done
}

# Calls the handler for one value and sends its response.
_paxosd_apply() {
  _paxosd_noset=${_paxosd_message[request.noset]:-} _paxosd_read=${_paxosd_message[read]:-}
  paxosd_id=${_paxosd_message[request.id]:-0} paxosd_no=${_paxosd_message[request.no]:-0}
  paxosd_entry=${_paxosd_message[entry]:-${_paxosd_message[request.entry]:-0}} paxosd_answer=''
  _paxosd_now_handling=$_paxosd_handle
  [[ -z $_paxosd_read || -z $_paxosd_reader ]] || _paxosd_now_handling=$_paxosd_reader
  [[ -z $_paxosd_later ]] || _paxosd_set_time
  paxosd_unquote "${_paxosd_message[value]:-}"
  _paxosd_is_handling=1 _paxosd_is_refused=0 _paxosd_action_bytes=0 _paxosd_limit=''
  if [[ -n $_paxosd_read ]]; then _paxosd_call_reader "$REPLY"; else "$_paxosd_now_handling" "$REPLY"; fi
  _paxosd_is_handling=0 _paxosd_actions=''
  [[ -z $_paxosd_noset ]] || return 0
  ((_paxosd_is_refused == 0)) || _paxosd_alarms='' _paxosd_calls=''
  if [[ -n $_paxosd_limit ]] && ((!_paxosd_is_refused)); then
    echo "the handler stopped at entry $paxosd_entry: $_paxosd_limit" >&2
    paxosd_answer="error: $_paxosd_limit"
  fi
  # No client waits for the response to an alarm or a call result.
  [[ $_paxosd_now_handling != "$_paxosd_later" ]] || paxosd_answer=''
  paxosd_quote "$paxosd_answer" && paxosd_answer=$REPLY
  [[ -n $_paxosd_limit || -z $_paxosd_alarms$_paxosd_calls ]] || _paxosd_fit_answer
  _paxosd_object id "$paxosd_id" no "$paxosd_no"
  _paxosd_send type 14 request "$REPLY" entry "$paxosd_entry" value "$paxosd_answer" read "$_paxosd_read" \
    later "${_paxosd_alarms:+[${_paxosd_alarms#,}]}" call "${_paxosd_calls:+[${_paxosd_calls#,}]}"
}

# Replaces the encoded $paxosd_answer with an error if it would make the node reject the alarms and calls.
_paxosd_fit_answer() {
  local LC_ALL=C
  ((_paxosd_action_bytes + ${#paxosd_answer} > _PAXOSD_MAX_ACTION_BYTES)) || return 0
  paxosd_quote "error: $_PAXOSD_ACTION_LIMIT" && paxosd_answer=$REPLY
}

# Calls the read handler in a subshell, so that an exit fails only this read. The final dot proves that the
# handler returned, and protects trailing newlines.
_paxosd_call_reader() {
  local _paxosd_output _paxosd_stdout
  exec {_paxosd_stdout}>&1
  _paxosd_output=$(
    "$_paxosd_now_handling" "$1" >&"$_paxosd_stdout"
    printf '%s.' "$paxosd_answer"
  ) || _paxosd_output=''
  exec {_paxosd_stdout}>&-
  paxosd_answer=${_paxosd_output%.}
  [[ -z $_paxosd_output ]] || return 0
  echo 'the read handler failed' >&2
  paxosd_refuse 'the read handler failed'
}

# Sets the time and the call result for an application with --later, and allows alarms and calls unless this
# is a read.
_paxosd_set_time() {
  paxosd_time_ms=${_paxosd_message[time_ms]:-0} _paxosd_alarms='' _paxosd_calls='' _paxosd_actions=''
  if ((paxosd_time_ms == 0)); then
    echo 'the --later handler needs timestamps, which this older node does not send; upgrade the node' >&2
    exit 1
  fi
  paxosd_unquote "${_paxosd_message[called]:-}" && paxosd_called=$REPLY
  paxosd_unquote "${_paxosd_message[outcome]:-}" && paxosd_outcome=$REPLY
  paxosd_unquote "${_paxosd_message[answer]:-}" && paxosd_printed=$REPLY
  [[ -n $_paxosd_read ]] || _paxosd_actions=0
  [[ -z ${_paxosd_message[later]:-} ]] || _paxosd_now_handling=$_paxosd_later
}

# Saves or loads a snapshot and reports success or failure to the node.
_paxosd_save_or_load() {
  _paxosd_operation=save _paxosd_state_handler=$_paxosd_save
  [[ -n ${_paxosd_message[save]:-} ]] || _paxosd_operation=load _paxosd_state_handler=$_paxosd_load
  _paxosd_state=${_paxosd_message[$_paxosd_operation]} paxosd_entry=${_paxosd_message[entry]:-0} paxosd_answer=''
  paxosd_unquote "$_paxosd_state"
  _paxosd_state_path=$REPLY _paxosd_hash=''
  if [[ -n $_paxosd_state_handler ]] && "$_paxosd_state_handler" "$_paxosd_state_path"; then
    [[ $_paxosd_operation == load || -z $_paxosd_digest ]] || _paxosd_hash_digest "$_paxosd_state_path"
  else
    paxosd_answer="\"the application could not $_paxosd_operation its state\""
  fi
  _paxosd_send type 14 entry "$paxosd_entry" "$_paxosd_operation" "$_paxosd_state" value "$paxosd_answer" \
    digest "$_paxosd_hash"
}

# Stores the hash of the digest of the snapshot $1 in $_paxosd_hash, as JSON. A failure does not fail the save.
_paxosd_hash_digest() {
  local _paxosd_output
  if _paxosd_output=$(
    set -o pipefail
    "$_paxosd_digest" "$1" | if command -v sha256sum >/dev/null; then sha256sum; else shasum -a 256; fi
  ); then
    _paxosd_hash=\"${_paxosd_output%% *}\"
  else
    echo "cannot compute the digest of $1: $_paxosd_digest or sha256sum failed" >&2
  fi
}
