# shellcheck shell=bash disable=SC2034
# Watches: reads whose response is sent again whenever it changes (clients/README.md, "Watches").

# The idle time before a node is pinged.
readonly _PAXOSD_QUIET_MS=15000

# Watches the read $1. Calls the function $2 with the first response and after each change, with
# $paxosd_answer and $paxosd_entry set, until the function fails. Any node can serve a watch. $3 is the
# $paxosd_entry of an earlier response; no response reflects an older state.
paxosd_watch() {
  local _paxosd_watched _paxosd_callback=$2 _paxosd_seen=${3:-0} _paxosd_last='' _paxosd_has_result=0
  local _px_watch_status _px_until _px_text _px_code
  paxosd_quote "$1"
  _paxosd_watched=$REPLY
  paxosd_id=0 paxosd_no=0 paxosd_answer='' paxosd_code='' paxosd_text='' _paxosd_failures=() _paxosd_next=''
  ((${#_paxosd_watched} <= 1048576 + 2)) || {
    _paxosd_end definite value-too-large 'the value exceeds the size limit of 1048576'
    return
  }
  _paxosd_on_pipe=$(trap -p PIPE)
  _paxosd_now
  _px_until=$((REPLY + paxosd_timeout_ms))
  while _paxosd_now && ((_paxosd_has_result || REPLY < _px_until)); do
    _paxosd_watch_next
    _px_watch_status=0
    _paxosd_watch_here || _px_watch_status=$?
    case $_px_watch_status in
      0)
        _paxosd_disconnect
        return 0
        ;;
      1) ;; # reconnect or fail over
      *)
        _paxosd_disconnect
        _paxosd_end definite "$_px_code" "$_px_text"
        return
        ;;
    esac
    ! _paxosd_is_barred || break
  done
  _paxosd_reason
  REPLY=${REPLY:-unreachable: no server responded}
  _paxosd_is_barred || REPLY+=" (timed out after $paxosd_timeout_ms ms)"
  _paxosd_end definite "${REPLY%%:*}" "${REPLY#*: }"
}

# Connects to the target of a redirect, or else to the next server.
_paxosd_watch_next() {
  local _px_server=$_paxosd_next _px_all=("${_paxosd_servers[@]}" "${_paxosd_others[@]}")
  _paxosd_next=''
  ((_paxosd_attempts <= ${#_px_all[@]})) || _paxosd_pause $((_paxosd_attempts - ${#_px_all[@]} - 1))
  _paxosd_attempts=$((_paxosd_attempts + 1))
  _paxosd_connect "${_px_server:-${_px_all[_paxosd_turn++ % ${#_px_all[@]}]}}"
}

# Runs the watch on the connected node, using the variables of paxosd_watch. Returns 0 if the callback has
# ended the watch, 1 to reconnect or fail over, and 2 after a permanent error.
_paxosd_watch_here() {
  local _px_wait_ms=$paxosd_greeting_ms _px_next=leave _paxosd_watch_server=$_paxosd_server
  _paxosd_is_watching=1
  _paxosd_watch_ask "$_paxosd_cluster"
  _paxosd_watch_ping
  while :; do
    _paxosd_receive "$_px_wait_ms" || {
      if (($? == 2)); then
        _paxosd_leave unreachable
        return 1
      fi
      case $_px_next in
        leave)
          paxosd_text="no response for $paxosd_greeting_ms ms" _paxosd_leave unreachable
          return 1
          ;;
        question)
          _paxosd_watch_ping
          _px_wait_ms=$paxosd_greeting_ms _px_next=leave
          ;;
      esac
      continue
    }
    case ${_paxosd_message[type]:-0}:${_paxosd_message[read]:-} in
      8:true)
        [[ ${_paxosd_message[watch]:-} == true ]] || {
          _px_code=malformed _px_text='the node does not support watches; upgrade it'
          return 2
        }
        _paxosd_attempts=0 _paxosd_failures=()
        _paxosd_watch_deliver || return 0
        # A request in the callback has closed the watch's connection. Resume on the same node.
        ((_paxosd_is_watching)) || {
          _paxosd_next=$_paxosd_watch_server
          return 1
        }
        _px_wait_ms=$_PAXOSD_QUIET_MS _px_next=question
        ;;
      10:*) _paxosd_learn ;;
      9:*)
        _paxosd_redirect
        paxosd_text='the node has no application that serves reads' _paxosd_leave no-leader
        return 1
        ;;
      16:*)
        _paxosd_read_error
        case $_px_code:$_paxosd_has_result${_paxosd_message[request.noset]:-} in
          # A ping response.
          not-known-chosen:*true) _px_wait_ms=$_PAXOSD_QUIET_MS _px_next=question ;;
          # not-known-chosen means that the client has seen an entry that this log lacks: the cluster was
          # replaced or restored from an older backup.
          malformed:* | not-known-chosen:* | line-too-long:* | value-too-large:* | answer-too-large:* | not-connected:0) return 2 ;;
          *)
            _paxosd_leave "$_px_code"
            return 1
            ;;
        esac
        ;;
    esac
  done
}

_paxosd_watch_ask() {
  _paxosd_object no 1 value "$_paxosd_watched" entry "$_paxosd_seen"
  _paxosd_send type 7 request "$REPLY" read true watch true cluster "${1:-}"
}

_paxosd_watch_ping() {
  _paxosd_send type 7 request '{"noset":true,"entry":9007199254740991}'
}

# Delivers a result. Fails if the callback fails.
_paxosd_watch_deliver() {
  local _px_entry=${_paxosd_message[entry]:-${_paxosd_message[request.entry]:-0}}
  paxosd_unquote "${_paxosd_message[value]:-}"
  ((_px_entry >= _paxosd_seen)) || return 0
  [[ $_paxosd_has_result == 0 || $REPLY != "$_paxosd_last" ]] || return 0
  _paxosd_last=$REPLY _paxosd_seen=$_px_entry _paxosd_has_result=1 paxosd_answer=$REPLY paxosd_entry=$_px_entry
  "$_paxosd_callback"
}
