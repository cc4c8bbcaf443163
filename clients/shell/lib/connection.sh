# shellcheck shell=bash disable=SC2034
# A connection to a node.
#
# Bash cannot time out a connection attempt, so a coprocess relays the bytes, using cat or openssl.

_paxosd_from='' _paxosd_to='' _paxosd_is_open=0 _paxosd_is_there=0 _paxosd_server='' _paxosd_addresses='' _paxosd_line='' paxosd_rest=''
# Whether the connection carries a watch.
_paxosd_is_watching=0
# The process that owns the connection and the session.
_paxosd_owner=$BASHPID

# A subshell has copies of the variables and descriptors. If it used them, it would repeat the request numbers
# of its parent and receive the parent's responses, so it starts without a connection and a session.
_paxosd_disown_inherited() {
  ((_paxosd_owner != BASHPID)) || return 0
  ((_paxosd_is_open == 0)) || exec {_paxosd_from}<&- {_paxosd_to}>&-
  _paxosd_owner=$BASHPID _paxosd_is_open=0 _paxosd_is_watching=0 _paxosd_session=0 _paxosd_next_no=1
}

_paxosd_now() {
  # Bash 4 has no clock with millisecond resolution.
  [[ -n ${EPOCHREALTIME:-} ]] && REPLY=$((10#${EPOCHREALTIME//[!0-9]/} / 1000)) || REPLY=$(date +%s%3N)
}

# Starts connecting to HOST:PORT. $_paxosd_is_there is set when the first input arrives from the node.
_paxosd_connect() {
  _paxosd_disconnect
  local _px_host=${1%:*} _px_port=${1##*:}
  _px_host=${_px_host#[} _px_host=${_px_host%]}
  _paxosd_server=$1 _paxosd_addresses='' _paxosd_is_there=0 _paxosd_line='' paxosd_rest='' paxosd_text=''
  if [[ -n $_paxosd_file ]]; then
    # Reload the client file, which may have been replaced.
    paxosd_use_credentials "$_paxosd_file" || paxosd_text=''
    _paxosd_token=$_paxosd_own_token
    [[ $_px_host != *:* ]] || _px_host="[$_px_host]"
    coproc PAXOSD_NODE { _paxosd_begin_relay && _paxosd_relay_tls "$_px_host:$_px_port"; }
  else
    coproc PAXOSD_NODE { _paxosd_begin_relay && _paxosd_relay "$_px_host" "$_px_port"; }
  fi 2>/dev/null # bash warns if the previous coprocess is still exiting
  # Otherwise a `wait` in the script would wait for the relay.
  disown "$PAXOSD_NODE_PID"
  exec {_paxosd_from}<&"${PAXOSD_NODE[0]}" {_paxosd_to}>&"${PAXOSD_NODE[1]}"
  _paxosd_is_open=1
  eval "exec ${PAXOSD_NODE[0]}<&- ${PAXOSD_NODE[1]}>&-"
  echo >&"$_paxosd_to"
}

# Resets the script's settings, which the relay has inherited. Then waits for a first line, so that its descriptors
# can be duplicated before it might exit and bash closes them.
_paxosd_begin_relay() {
  IFS=$' \t\n'
  set +e
  trap - ERR
  read -r
}

# Prints the addresses of the host name $1 if it has several. The first may be unroutable, or accept
# connections without responding.
_paxosd_look_up() {
  local _px_address _px_kind _px_all=()
  [[ ! $1 =~ ^[0-9.]+$|: ]] || return 0
  while read -r _px_address _px_kind _; do
    [[ $_px_kind == DGRAM || $_px_kind == RAW ]] || _px_all+=("$_px_address")
  done < <(getent ahosts "$1" 2>/dev/null)
  ((${#_px_all[@]} < 2)) || echo "addresses: ${_px_all[*]}"
}

_paxosd_relay() {
  _paxosd_look_up "$1"
  # A connection error is passed to the reader.
  exec 2>&1 3<>"/dev/tcp/$1/$2" || return
  exec 2>/dev/null
  # An empty line, which the parser skips, signals that the connection is open.
  echo
  trap _paxosd_is_over=1 TERM
  cat <&3 &
  _paxosd_forward
  # shellcheck disable=SC2046 # one argument for each pid
  kill $(jobs -p) || :
}

# The relay for TLS. openssl ignores the end of its input and must be killed.
_paxosd_relay_tls() {
  local _px_openssl
  _paxosd_look_up "${1%:*}"
  trap _paxosd_is_over=1 TERM
  exec 3> >(
    exec openssl s_client -quiet -verify_quiet -verify_return_error -tls1_3 \
      ${_paxosd_certificates:+-CAfile <(printf %s "$_paxosd_certificates")} \
      -servername "$_paxosd_name" -verify_hostname "$_paxosd_name" -connect "$1" 2>&1
  )
  _px_openssl=$!
  _paxosd_forward
  # If the script has exited, allow a second for its last message to be sent, without holding its descriptors
  # open.
  ((_paxosd_is_over)) || exec sh -c 'sleep 1; kill "$1"' - "$_px_openssl"
  # shellcheck disable=SC2046 # one argument for each pid
  kill "$_px_openssl" $(jobs -p) || :
}

_paxosd_is_over=0

# Copies the script's output to descriptor 3 until the script disconnects or exits.
_paxosd_forward() {
  exec >&3 2>/dev/null 3>&-
  cat <&0 &
  # Bash handles a signal immediately only during `wait`.
  ((_paxosd_is_over)) || wait $! || :
}

_paxosd_disconnect() {
  _paxosd_disown_inherited
  ((_paxosd_is_open)) || return 0
  _paxosd_is_open=0 _paxosd_is_watching=0
  # Closing the input is not enough, because background jobs of the script may hold it open. Bash unsets the
  # pid after the relay has exited.
  [[ -z ${PAXOSD_NODE_PID:-} ]] || kill "$PAXOSD_NODE_PID" 2>/dev/null || :
  exec {_paxosd_from}<&- {_paxosd_to}>&-
}

# Sets $REPLY to a JSON object of the given names and values. Zero, false and empty values are omitted.
_paxosd_object() {
  local _px_fields=''
  while (($#)); do
    case $2 in
      '' | 0 | false | '""') ;;
      *) _px_fields+=",\"$1\":$2" ;;
    esac
    shift 2
  done
  REPLY="{${_px_fields#,}}"
}

# The command that restores the script's own SIGPIPE trap.
_paxosd_on_pipe=''

# Sends a message, given as names and values. The first message of a connection carries the token.
_paxosd_send() {
  _paxosd_object "$@" token "${_paxosd_token:+\"$_paxosd_token\"}"
  _paxosd_token=''
  # A closed connection must not kill this process. The next read detects it.
  trap '' PIPE
  # shellcheck disable=SC2261 # $_paxosd_to is a descriptor, so only stdout is redirected to it
  printf '%s\n' "$REPLY" 2>/dev/null >&"$_paxosd_to" || :
  eval "${_paxosd_on_pipe:-trap - PIPE}"
}

# Waits at most $1 ms for the next message and stores it in `_paxosd_message`. Returns 1 on timeout, and 2
# with the reason in $paxosd_text if the connection has failed.
_paxosd_receive() {
  local _px_until _px_part _px_seconds _px_status
  _paxosd_now
  _px_until=$((REPLY + $1))
  while [[ $paxosd_rest != *[![:space:]]* ]]; do
    _paxosd_now
    ((REPLY < _px_until)) || return 1
    printf -v _px_seconds '%d.%03d' $(((_px_until - REPLY) / 1000)) $(((_px_until - REPLY) % 1000))
    IFS= read -r -t "$_px_seconds" -u "$_paxosd_from" _px_part
    _px_status=$?
    _paxosd_line+=$_px_part
    ((_px_status <= 128)) || return 1
    if ((_px_status)); then
      paxosd_text=${paxosd_text:-the node closed the connection}
      return 2
    fi
    paxosd_rest=$_paxosd_line _paxosd_line=''
    [[ $paxosd_rest == *'{'* ]] || _paxosd_explain
    [[ -z $paxosd_rest ]] || _paxosd_is_there=1
  done
  paxosd_parse "$paxosd_rest" && return
  paxosd_text="invalid message from the node: not a JSON object"
  return 2
}

# Consumes a diagnostic line of the relay and converts it to a reason.
_paxosd_explain() {
  local _px_others
  case $paxosd_rest in
    'addresses: '*)
      _paxosd_addresses=${paxosd_rest#*: }
      IFS=' ' read -r -a _px_others <<<"${_paxosd_addresses#* }"
      _paxosd_note_others "${_paxosd_server##*:}" "${_px_others[@]}" ;;
    *'verify error:num=9:'* | *'verify error:num=10:'*)
      paxosd_text="the node's certificate is expired or not yet valid; check the system clock" ;;
    *'verify error:'*)
      if [[ $_paxosd_name != paxosd ]]; then
        paxosd_text="the node has no certificate for $_paxosd_name from a CA trusted by $_paxosd_file; start the node with"
        paxosd_text+=" --tls-cert and --tls-key, or create the client file without --name"
      else
        paxosd_text="the node's certificate does not match $_paxosd_file: the file belongs to another cluster, or the cluster key was rotated"
      fi ;;
    *'wrong version number'* | *'packet length'* | *'unexpected eof'*)
      paxosd_text="TLS handshake failed: the node has no key and needs no client file, or this is not a paxosd node" ;;
    # Bash prints two errors, of which the first is clearer.
    *'/connection.sh: '*)
      paxosd_text=${paxosd_text:-${paxosd_rest##*: }${_paxosd_addresses:+ (${_paxosd_addresses// /, })}} ;;
    *) [[ -n $_paxosd_file ]] || return 0 ;; # not from the relay
  esac
  paxosd_rest=''
}
