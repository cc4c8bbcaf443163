# shellcheck shell=bash disable=SC2034
# Leader discovery and request retries (clients/README.md, "Client").

_paxosd_servers=() _paxosd_turn=0 _paxosd_next='' _paxosd_attempts=0 _paxosd_redirects=0
# Alternate addresses of host names. They are tried like other servers.
_paxosd_others=()
# The last failure of each server.
declare -gA _paxosd_failures=()
# The session id (0 if none) and its next request number, and the reason for a session loss that is not
# handled yet.
_paxosd_session=0 _paxosd_next_no=1 _paxosd_lost=''
# The cluster name as a JSON string. It is sent in each handshake, so that nodes of other clusters refuse it.
_paxosd_cluster=''

# Configures the client. $1 is a comma-separated list of HOST:PORT or PORT items. $2 and $3 optionally resume
# a session, given its id and next number. The first request opens the connection. Fails with the reason in
# $paxosd_text if an address or the client file is invalid.
paxosd_open() {
  local _px_server _px_list
  paxosd_close
  _paxosd_servers=() _paxosd_turn=0 _paxosd_attempts=0 _paxosd_next='' _paxosd_session=${2:-0} _paxosd_next_no=${3:-1}
  _paxosd_cluster='' _paxosd_others=()
  IFS=$', \t\n' read -r -d '' -a _px_list <<<"$1" || : # read fails because the delimiter never occurs
  for _px_server in "${_px_list[@]}"; do
    [[ $_px_server == *:* ]] || _px_server=127.0.0.1:$_px_server
    if [[ ! $_px_server =~ ^(.+):([0-9]{1,5})$ ]] || ((10#${BASH_REMATCH[2]} < 1 || 10#${BASH_REMATCH[2]} > 65535)); then
      paxosd_text="\"${_px_server#127.0.0.1:}\" is not a server address: use HOST:PORT or PORT, with a port from 1 to 65535"
      return 1
    fi
    _paxosd_servers+=("$_px_server")
  done
  paxosd_text='no server given: specify at least one HOST:PORT or PORT'
  ((${#_paxosd_servers[@]})) || return 1
  paxosd_use_credentials "${PAXOSD_CLIENT:-}" || return
}

paxosd_close() {
  _paxosd_disconnect
}

# `|| return`, here and below, suspends `set -e` inside the library. Only the final status can terminate a
# script.

# Appends a value to the log and stores the application's response in $paxosd_answer.
paxosd_request() {
  paxosd_quote "$1"
  _paxosd_ask 0 value "$REPLY" || return
}

# Like paxosd_request, for a value that changes no state. It is not logged if the application handles reads.
paxosd_read() {
  paxosd_quote "$1"
  _paxosd_ask 0 value "$REPLY" read || return
}

# Returns the value chosen at a log entry.
paxosd_query() {
  _paxosd_ask 0 entry "$1" query || return
}

# Resolves an unknown outcome by retrying a request with its original id, number and value. If it was
# executed, the original response is returned. Otherwise it is executed now.
paxosd_ask_again() {
  _paxosd_disown_inherited
  local _px_session=$_paxosd_session _px_next=$_paxosd_next_no _px_status=0
  paxosd_quote "$3"
  if (($1 == _px_session)); then
    _paxosd_ask "$2" value "$REPLY" || return
    return 0
  fi
  # Switch to the request's session, and back afterwards.
  _paxosd_disconnect
  _paxosd_session=$1 _paxosd_next_no=$(($2 + 1))
  _paxosd_ask "$2" value "$REPLY" || _px_status=$?
  _paxosd_disconnect
  _paxosd_session=$_px_session _paxosd_next_no=$_px_next
  return "$_px_status"
}

# Sets $REPLY to the certainty of an error code: definite (not executed), unknown or executed.
_paxosd_certainty() {
  case $1 in
    malformed | line-too-long | not-allowed | not-connected | foreign-id | value-too-large | too-many-requests | \
      too-many-connections | overloaded | no-leader | no-such-session | number-reused | idle | change-refused | skipped)
      REPLY=definite
      ;;
    answer-too-large | answer-forgotten) REPLY=executed ;;
    *) REPLY=unknown ;;
  esac
}

# Fails a request with the certainty $1, the code $2 and the text $3.
_paxosd_end() {
  paxosd_code=$2 paxosd_text=$3
  case $1:$2 in
    definite:unreachable) return "$PAXOSD_UNREACHABLE" ;;
    definite:*) return "$PAXOSD_DEFINITE" ;;
    executed:*) return "$PAXOSD_EXECUTED" ;;
    *) return "$PAXOSD_UNKNOWN" ;;
  esac
}

# Retries a request until it gets a response or times out. $1 is the number, or 0 for a new one. $2 and $3 are
# the name and value of the payload field. $4 is `read` or `query` for a request that changes nothing.
_paxosd_ask() {
  local _px_no=$1 _px_field=$2 _px_value=$3 _px_kind=${4:-} _px_until _px_status _px_retries=0
  # Whether an earlier attempt may have been executed. Never set for a read or a query.
  local _px_doubt=$(($1 > 0)) _px_is_harmless=$((${#_px_kind} > 0))
  paxosd_id=0 paxosd_no=0 paxosd_answer='' paxosd_code='' paxosd_text='' _paxosd_lost='' _paxosd_failures=()
  ((${#_px_value} <= 1048576 + 2)) || {
    _paxosd_end definite value-too-large 'the value exceeds the size limit of 1048576'
    return
  }
  _paxosd_disown_inherited
  # In a watch's callback, the connection has no session, and the watch's results would be consumed here.
  ((_paxosd_is_watching == 0)) || _paxosd_disconnect
  _paxosd_on_pipe=$(trap -p PIPE)
  _paxosd_now
  _px_until=$((REPLY + paxosd_timeout_ms))
  while _paxosd_now && ((REPLY < _px_until)); do
    if [[ -n $_paxosd_lost ]]; then
      # A request that was sent in a lost session has an unknown outcome. Any other moves to the next session.
      _px_status=$_paxosd_lost _paxosd_lost='' _px_no=0
      ((_px_doubt == 0)) || {
        _paxosd_end unknown "${_px_status%%:*}" "${_px_status#*: }"
        return
      }
    fi
    if ((_paxosd_is_open == 0)); then
      _paxosd_handshake "$_px_until"
      # Forget the cluster name. A later request may be authorized, or reach a replacement cluster.
      _paxosd_is_barred && _paxosd_cluster='' && break
      continue
    fi
    _paxosd_catch_up || continue
    ((_px_no)) || _px_no=$((_paxosd_next_no++))
    paxosd_id=$_paxosd_session paxosd_no=$_px_no
    _paxosd_object id "$paxosd_id" no "$_px_no" "$_px_field" "$_px_value" noset "$([[ $_px_kind != query ]] || echo true)"
    _paxosd_send type 7 request "$REPLY" read "$([[ $_px_kind != read ]] || echo true)"
    _paxosd_take && return
    _px_status=$?
    ((_px_status == 1)) || return "$_px_status"
  done
  _paxosd_reason
  if ((_px_doubt)); then
    _paxosd_end unknown timeout "no response within $paxosd_timeout_ms ms${REPLY:+; ${REPLY#*: }}"
  else
    REPLY=${REPLY:-unreachable: no server responded}
    _paxosd_is_barred || REPLY+=" (timed out after $paxosd_timeout_ms ms)"
    _paxosd_end definite "${REPLY%%:*}" "${REPLY#*: }"
  fi
}

# Drains the input received since the last request, such as late responses. Fails if the node has closed the
# connection.
_paxosd_catch_up() {
  local _px_code _px_text
  while read -r -t 0 -u "$_paxosd_from" || [[ -n $paxosd_rest ]]; do
    _paxosd_receive 100
    case $?:${_paxosd_message[type]:-0}:${_paxosd_message[request.no]:-0} in
      0:10:*) _paxosd_learn ;;
      0:16:0)
        _paxosd_read_error
        _paxosd_lose
        _paxosd_leave "$_px_code"
        return 1
        ;;
      2:*)
        _paxosd_leave unreachable
        return 1
        ;;
    esac
  done
}

# Waits for the response to the request that _paxosd_ask has sent, using that function's variables. Returns 1
# if the request must be sent again, and any other nonzero status if it has failed.
_paxosd_take() {
  local _px_left_ms _px_about _px_entry
  while :; do
    _paxosd_now
    _px_left_ms=$((_px_until - REPLY))
    _paxosd_receive $((_px_left_ms < paxosd_silence_ms ? _px_left_ms : paxosd_silence_ms)) || {
      if (($? == 2)); then
        :
      elif ((_px_left_ms > paxosd_silence_ms)); then
        paxosd_text="no response for $paxosd_silence_ms ms"
      elif [[ $_paxosd_is_there == 0 && -n ${_paxosd_failures[$_paxosd_server]:-} ]]; then
        # Nothing has arrived on this connection, so keep the previous failure as the reason.
        _px_doubt=$((!_px_is_harmless))
        _paxosd_disconnect
        return 1
      else
        # The connection remains usable.
        _paxosd_end "$([[ -n $_px_kind ]] && echo definite || echo unknown)" timeout "no response within $paxosd_timeout_ms ms"
        return
      fi
      _px_doubt=$((!_px_is_harmless))
      _paxosd_leave unreachable
      return 1
    }
    _px_about=${_paxosd_message[request.no]:-0}
    case ${_paxosd_message[type]:-0} in
      8)
        _px_entry=${_paxosd_message[entry]:-${_paxosd_message[request.entry]:-0}}
        # A query response may carry the request that it found. Late responses to earlier requests are
        # skipped.
        if [[ $_px_kind == query ]]; then
          [[ -n ${_paxosd_message[request.noset]:-} && $_px_entry == "$_px_value" ]] || continue
        else
          [[ -z ${_paxosd_message[request.noset]:-} && $_px_about == "$_px_no" ]] || continue
        fi
        [[ $_px_kind != read ]] || _paxosd_learn
        paxosd_unquote "${_paxosd_message[value]:-}"
        paxosd_answer=$REPLY paxosd_entry=$_px_entry _paxosd_attempts=0
        return 0
        ;;
      9)
        _paxosd_redirect
        _px_doubt=$((!_px_is_harmless))
        paxosd_text='the node is no longer the leader' _paxosd_leave unreachable
        return 1
        ;;
      10) _paxosd_learn ;;
      16)
        ((_px_about == _px_no || _px_about == 0)) || continue
        _paxosd_refused
        return
        ;;
    esac
  done
}

# Handles an Error about the current request or its connection.
_paxosd_refused() {
  local _px_code _px_text _px_certainty _px_was_in_doubt=$_px_doubt
  _paxosd_read_error
  _paxosd_certainty "$_px_code"
  _px_certainty=$REPLY
  ((_px_about)) || case $_px_code in
    malformed | line-too-long | value-too-large) ;; # concerns the only request in flight
    *)
      _px_doubt=$((!_px_is_harmless))
      _paxosd_lose
      _paxosd_leave "$_px_code"
      return 1
      ;;
  esac
  [[ $_px_certainty != unknown ]] || ((_px_is_harmless)) || _px_doubt=1
  case $_px_code in
    overloaded | too-many-requests | timeout | app-left)
      _paxosd_pause $((_px_retries++))
      return 1
      ;;
    no-leader | leadership-lost | stopping | not-connected)
      _paxosd_leave "$_px_code"
      return 1
      ;;
    no-such-session | session-expired | session-taken-over)
      _paxosd_lose
      _paxosd_leave "$_px_code"
      # An expired session executes nothing, so a request that was sent only once can move to the next
      # session.
      [[ $_px_code == session-taken-over ]] || _px_doubt=$_px_was_in_doubt
      ((_px_doubt == 0)) && return 1
      _paxosd_lost=''
      ;;
  esac
  # An error applies only to the last attempt, unless another value has used the number or the entry was
  # skipped.
  if ((_px_doubt)) && [[ $_px_certainty == definite && $_px_code != number-reused && $_px_code != skipped ]]; then
    _px_certainty=unknown
  fi
  _paxosd_end "$_px_certainty" "$_px_code" "$_px_text"
}

# Parses an Error into $_px_code and $_px_text, which is also stored in $paxosd_text.
_paxosd_read_error() {
  paxosd_unquote "${_paxosd_message[error]:-}"
  _px_code=${REPLY%%:*} _px_text=${REPLY#*:}
  _px_text=${_px_text# }
  if [[ $_px_code == not-allowed && -z $_paxosd_file && $_px_text =~ token|TLS ]]; then
    _px_text+='; specify a client file with PAXOSD_CLIENT or --as'
  fi
  paxosd_text=$_px_text
}

# Makes the target of a ClientRedirect the next server to try.
_paxosd_redirect() {
  local _px_host _px_port
  paxosd_unquote "${_paxosd_message[leaderaddress]:-}" && _px_host=$REPLY
  paxosd_unquote "${_paxosd_message[leaderport]:-}" && _px_port=$REPLY
  [[ -z $_px_host || -z $_px_port ]] || _paxosd_next=$_px_host:$_px_port
  # The leader's IP address, for clients that cannot resolve its host name.
  paxosd_unquote "${_paxosd_message[leaderhost]:-}"
  [[ -z $REPLY ]] || _paxosd_note_others "$_px_port" "$REPLY"
}

# Records the loss of the session if $_px_code ends it.
_paxosd_lose() {
  case $_px_code in
    no-such-session | session-expired | session-taken-over)
      _paxosd_lost="$_px_code: $_px_text" _paxosd_session=0 _paxosd_next_no=1
      ;;
  esac
}

# Disconnects from a node that has failed with the code $1 and the reason $paxosd_text.
_paxosd_leave() {
  _paxosd_failures[$_paxosd_server]="$1: $paxosd_text"
  paxosd_text=''
  _paxosd_disconnect
  _paxosd_reason
  "$paxosd_on_trouble" "$REPLY"
}

# Sets $REPLY to a code and the failure of each server. Errors from nodes come before connection failures.
_paxosd_reason() {
  local _px_server _px_told='' _px_silent='' _px_code=''
  for _px_server in "${!_paxosd_failures[@]}"; do
    if [[ ${_paxosd_failures[$_px_server]} == unreachable:* ]]; then
      _px_silent+="; $_px_server: ${_paxosd_failures[$_px_server]#*: }"
    else
      _px_code=${_px_code:-${_paxosd_failures[$_px_server]%%:*}}
      _px_told+="; $_px_server: ${_paxosd_failures[$_px_server]#*: }"
    fi
  done
  _px_told+=$_px_silent
  REPLY=${_px_told:+${_px_code:-unreachable}: ${_px_told#; }}
}

# Whether every server has denied access.
_paxosd_is_barred() {
  local _px_server
  for _px_server in "${_paxosd_servers[@]}"; do
    [[ ${_paxosd_failures[$_px_server]:-} == not-allowed:* ]] || return 1
  done
}

# Sleeps for an exponential backoff of at most 200 ms, half of which is jitter.
_paxosd_pause() {
  local _px_ms=$((10 << ($1 < 5 ? $1 : 5)))
  _px_ms=$((_px_ms < 200 ? _px_ms : 200))
  printf -v _px_ms '0.%03d' $((_px_ms / 2 + RANDOM % (_px_ms / 2)))
  sleep "$_px_ms"
}

# Records alternate addresses for the port $1.
_paxosd_note_others() {
  local IFS=' ' _px_address _px_port=$1
  shift
  for _px_address; do
    [[ $_px_address != *:* ]] || _px_address="[$_px_address]"
    _px_address+=:$_px_port
    [[ " ${_paxosd_servers[*]} ${_paxosd_others[*]} " == *" $_px_address "* ]] || _paxosd_others+=("$_px_address")
  done
}

# Performs the handshake with the next server or the target of a redirect. The connection stays open if that
# node is the leader.
_paxosd_handshake() {
  local _px_until _px_code _px_text _px_server=$_paxosd_next _px_all=("${_paxosd_servers[@]}" "${_paxosd_others[@]}")
  _paxosd_next=''
  ((_paxosd_attempts < ${#_px_all[@]})) || _paxosd_pause $((_paxosd_attempts - ${#_px_all[@]}))
  _paxosd_attempts=$((_paxosd_attempts + 1))
  # Every eighth consecutive redirect is ignored, because nodes may redirect in a loop.
  if [[ -z $_px_server ]] || ((++_paxosd_redirects % 8 == 0)); then
    _px_server=${_px_all[_paxosd_turn++ % ${#_px_all[@]}]}
  fi
  _paxosd_connect "$_px_server"
  # A read-only token cannot open a session.
  [[ ! $_paxosd_own_token =~ ^pxt1\.(read|app)\. ]] || return 0
  if ((_paxosd_session)); then
    _paxosd_send type 11 request "{\"id\":$_paxosd_session}" watch true cluster "$_paxosd_cluster"
  else
    _paxosd_send type 11 watch true cluster "$_paxosd_cluster"
  fi
  _paxosd_now
  _px_until=$((REPLY + paxosd_greeting_ms < $1 ? REPLY + paxosd_greeting_ms : $1))
  while :; do
    _paxosd_now
    _paxosd_receive $((_px_until - REPLY)) || {
      (($? == 2)) || paxosd_text="no response within $paxosd_greeting_ms ms"
      # If only the request has timed out, keep the previous failure as the reason.
      _paxosd_now
      if ((REPLY < $1)) || [[ -z ${_paxosd_failures[$_px_server]:-} ]]; then _paxosd_leave unreachable; fi
      _paxosd_disconnect
      return
    }
    case ${_paxosd_message[type]:-0} in
      9)
        _paxosd_redirect
        paxosd_text='the node redirected to another leader' _paxosd_leave unreachable
        return
        ;;
      10)
        _paxosd_adopt "${_paxosd_message[request.id]:-0}" "${_paxosd_message[request.no]:-1}"
        return
        ;;
      16)
        _paxosd_read_error
        _paxosd_lose
        # The node refused the old session but may open a new one.
        [[ -z $_paxosd_lost ]] || _paxosd_next=$_px_server
        _paxosd_leave "$_px_code"
        return
        ;;
    esac
  done
}

# Adopts the session that a node has assigned.
_paxosd_adopt() {
  if ((_paxosd_session && $1 != _paxosd_session)); then
    _paxosd_lost="session-lost: the node assigned session $1 instead of $_paxosd_session"
  fi
  _paxosd_session=$1 _paxosd_redirects=0
  _paxosd_cluster=${_paxosd_message[cluster]:-$_paxosd_cluster}
  ((_paxosd_next_no >= $2)) || _paxosd_next_no=$2
  _paxosd_learn
}

# Records the member addresses from a handshake, a membership notification or a response. The configured
# servers may all be replaced eventually.
_paxosd_learn() {
  local IFS=, _px_member _px_list
  paxosd_unquote "${_paxosd_message[members]:-}"
  [[ -n $REPLY ]] || return 0
  read -r -a _px_list <<<"$REPLY"
  for _px_member in "${_px_list[@]}"; do
    [[ ! $_px_member =~ ^.+:[0-9]+$ || ",${_paxosd_servers[*]}," == *",$_px_member,"* ]] || _paxosd_servers+=("$_px_member")
  done
}
