# shellcheck shell=bash disable=SC2034
# JSON encoding and decoding.
#
# A shell variable cannot hold NUL, so it is represented by the bytes C0 80, which do not occur in UTF-8, and
# encoded as \u0000.

readonly PAXOSD_NUL=$'\xc0\x80'

# Pattern substitution in bash is quadratic and takes minutes for a megabyte of quotes. Strings are therefore
# split into $_paxosd_pieces of about this many bytes, never within a character or an escape.
readonly _PAXOSD_PIECE_BYTES=16384
declare -ga _paxosd_pieces=()
_paxosd_cut() {
  local LC_ALL=C _px_text=$1 _px_at=0 _px_piece _px_masked
  local _px_cut='(\\(u[0-9a-fA-F]{0,3})?|['$'\xc0-\xff'']['$'\x80-\xbf'']{0,3})$'
  _paxosd_pieces=()
  while ((${#_px_text} - _px_at > _PAXOSD_PIECE_BYTES)); do
    _px_piece=${_px_text:_px_at:_PAXOSD_PIECE_BYTES}
    _px_masked=${_px_piece//\\\\/__}
    [[ ! $_px_masked =~ $_px_cut ]] || _px_piece=${_px_piece:0:${#_px_piece}-${#BASH_REMATCH[0]}}
    _paxosd_pieces+=("$_px_piece")
    _px_at=$((_px_at + ${#_px_piece}))
  done
  _paxosd_pieces+=("${_px_text:_px_at}")
}

# Sets $REPLY to the JSON literal of a string, like JSON.stringify.
paxosd_quote() {
  local IFS='' _px_i
  _paxosd_cut "$1"
  for _px_i in "${!_paxosd_pieces[@]}"; do
    _paxosd_escape "${_paxosd_pieces[_px_i]}"
    _paxosd_pieces[_px_i]=$REPLY
  done
  REPLY="\"${_paxosd_pieces[*]}\""
}

_paxosd_escape() {
  local LC_ALL=C _px_text=$1 _px_unit
  _px_text=${_px_text//\\/\\\\}
  _px_text=${_px_text//\"/\\\"}
  _px_text=${_px_text//"$PAXOSD_NUL"/\\u0000}
  while [[ $_px_text =~ [$'\x01'-$'\x1f'] ]]; do
    case ${BASH_REMATCH[0]} in
      $'\b') _px_unit='\b' ;;
      $'\f') _px_unit='\f' ;;
      $'\n') _px_unit='\n' ;;
      $'\r') _px_unit='\r' ;;
      $'\t') _px_unit='\t' ;;
      *) printf -v _px_unit '\\u%04x' "'${BASH_REMATCH[0]}" ;;
    esac
    _px_text=${_px_text//"${BASH_REMATCH[0]}"/"$_px_unit"}
  done
  # UTF-8 cannot encode a lone surrogate.
  while [[ $_px_text =~ $'\xed'([$'\xa0'-$'\xbf'])([$'\x80'-$'\xbf']) ]]; do
    _paxosd_byte "${BASH_REMATCH[1]}" && _px_unit=$REPLY
    _paxosd_byte "${BASH_REMATCH[2]}"
    printf -v _px_unit '\\u%04x' $((0xd000 | (_px_unit & 0x3f) << 6 | REPLY & 0x3f))
    _px_text=${_px_text//"${BASH_REMATCH[0]}"/"$_px_unit"}
  done
  REPLY=$_px_text
}

# Sets $REPLY to the decoded value of a JSON string literal.
paxosd_unquote() {
  local IFS='' _px_text=${1#\"} _px_i
  _px_text=${_px_text%\"}
  if [[ $_px_text == *\\* ]]; then
    _paxosd_cut "$_px_text"
    for _px_i in "${!_paxosd_pieces[@]}"; do
      _paxosd_unescape "${_paxosd_pieces[_px_i]}"
      _paxosd_pieces[_px_i]=$REPLY
    done
    _px_text="${_paxosd_pieces[*]}"
  fi
  _paxosd_join "$_px_text"
}

_paxosd_unescape() {
  local LC_ALL=C _px_text=$1 _px_code
  if [[ $_px_text == *\\* ]]; then
    # Mask escaped backslashes first, so that every other backslash starts an escape. FF does not occur in
    # UTF-8.
    _px_text=${_px_text//\\\\/$'\xff'}
    _px_text=${_px_text//\\\"/\"}
    _px_text=${_px_text//\\\//\/}
    _px_text=${_px_text//\\b/$'\b'}
    _px_text=${_px_text//\\f/$'\f'}
    _px_text=${_px_text//\\n/$'\n'}
    _px_text=${_px_text//\\r/$'\r'}
    _px_text=${_px_text//\\t/$'\t'}
    while [[ $_px_text =~ \\u([0-9a-fA-F]{4}) ]]; do
      _px_code=${BASH_REMATCH[1]}
      _paxosd_utf8 $((16#$_px_code))
      # A backslash written as \u005c does not start an escape either.
      [[ $REPLY != \\ ]] || REPLY=$'\xff'
      _px_text=${_px_text//\\u"$_px_code"/"$REPLY"}
    done
    _px_text=${_px_text//$'\xff'/\\}
  fi
  REPLY=$_px_text
}

# Combines surrogate pairs into characters, in $REPLY.
_paxosd_join() {
  local LC_ALL=C _px_text=$1 _px_pair _px_byte _px_bits=0
  while [[ $_px_text =~ $'\xed'([$'\xa0'-$'\xaf'])(.)$'\xed'([$'\xb0'-$'\xbf'])(.) ]]; do
    _px_pair=${BASH_REMATCH[0]} _px_bits=0
    for _px_byte in "${BASH_REMATCH[@]:1}"; do
      _paxosd_byte "$_px_byte"
      _px_bits=$((_px_bits << 6 | REPLY & 0x3f))
    done
    # Each surrogate contributes ten bits.
    _paxosd_utf8 $((0x10000 + ((_px_bits >> 12 & 0x3ff) << 10 | _px_bits & 0x3ff)))
    _px_text=${_px_text//"$_px_pair"/"$REPLY"}
  done
  REPLY=$_px_text
}

# Sets $REPLY to the numeric value of a byte.
_paxosd_byte() {
  printf -v REPLY %d "'$1"
  REPLY=$((REPLY & 0xff))
}

# Sets $REPLY to the UTF-8 encoding of a code point.
_paxosd_utf8() {
  local _px_code=$1 _px_bytes
  if ((_px_code == 0)); then
    REPLY=$PAXOSD_NUL
    return
  elif ((_px_code < 0x80)); then
    printf -v _px_bytes '\\x%02x' "$_px_code"
  elif ((_px_code < 0x800)); then
    printf -v _px_bytes '\\x%02x' $((0xc0 | _px_code >> 6)) $((0x80 | _px_code & 0x3f))
  elif ((_px_code < 0x10000)); then
    printf -v _px_bytes '\\x%02x' $((0xe0 | _px_code >> 12)) $((0x80 | _px_code >> 6 & 0x3f)) $((0x80 | _px_code & 0x3f))
  else
    printf -v _px_bytes '\\x%02x' $((0xf0 | _px_code >> 18)) $((0x80 | _px_code >> 12 & 0x3f)) \
      $((0x80 | _px_code >> 6 & 0x3f)) $((0x80 | _px_code & 0x3f))
  fi
  printf -v REPLY %b "$_px_bytes"
}

# Parses the first object of a JSON text into `_paxosd_message`. Nested fields have names such as request.id
# or list.0, and strings remain JSON literals. The remaining text is left in $paxosd_rest. Fails if the text
# is not a JSON object.
declare -gA _paxosd_message=()
paxosd_parse() {
  local LC_ALL=C _px_text=$1 _px_masked=$1 _px_parts _px_i _px_at=0 _px_end
  local _px_names=('') _px_depth=0 _px_string='' _px_literal='' _px_char
  _paxosd_message=()
  # With escapes masked, every quote delimits a string, so every second part is a string.
  [[ $_px_masked != *\\* ]] || _paxosd_mask "$_px_text"
  IFS=\" read -r -d '' -a _px_parts <<<"$_px_masked" || : # read fails because the delimiter never occurs
  for ((_px_i = 0; _px_i < ${#_px_parts[@]}; _px_i++)); do
    if ((_px_i % 2)); then
      _px_string=\"${_px_text:_px_at:${#_px_parts[_px_i]}}\"
      _px_at=$((_px_at + ${#_px_parts[_px_i]} + 1))
      continue
    fi
    for ((_px_end = _px_at + ${#_px_parts[_px_i]}; _px_at < _px_end; )); do
      _px_char=${_px_text:_px_at++:1}
      case $_px_char in
        '{') _px_names[++_px_depth]='' ;;
        '[') _px_names[++_px_depth]=0 ;;
        :) _px_names[_px_depth]=$_px_string _px_string='' ;;
        , | '}' | ']')
          [[ -z $_px_string$_px_literal ]] || _paxosd_field "$_px_string$_px_literal"
          _px_string='' _px_literal=''
          # Advance the index of an array.
          [[ $_px_char != , || ${_px_names[_px_depth]} != [0-9]* ]] || ((_px_names[_px_depth] += 1))
          [[ $_px_char == , ]] || ((--_px_depth)) || {
            paxosd_rest=${_px_text:_px_at}
            [[ $_px_char == '}' ]]
            return
          }
          ;;
        [[:space:]]) ;;
        *) _px_literal+=$_px_char ;;
      esac
      ((_px_depth)) || [[ $_px_char == [[:space:]] ]] || return 1
    done
    _px_at=$((_px_at + 1))
  done
  return 1
}

# Sets $_px_masked to the text with each escape replaced by filler of the same length.
_paxosd_mask() {
  local IFS=''
  _paxosd_cut "$1"
  _px_masked="${_paxosd_pieces[*]//\\?/__}"
}

# Stores a field under its full path.
_paxosd_field() {
  local IFS=. _px_path
  _px_path=${_px_names[*]:1:_px_depth}
  [[ -z ${_px_names[_px_depth]} ]] || _paxosd_message[${_px_path//\"/}]=$1
}
