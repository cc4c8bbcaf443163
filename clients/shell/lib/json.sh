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
  local LC_ALL=C text=$1 at=0 piece masked
  local cut='(\\(u[0-9a-fA-F]{0,3})?|['$'\xc0-\xff'']['$'\x80-\xbf'']{0,3})$'
  _paxosd_pieces=()
  while ((${#text} - at > _PAXOSD_PIECE_BYTES)); do
    piece=${text:at:_PAXOSD_PIECE_BYTES}
    masked=${piece//\\\\/__}
    [[ ! $masked =~ $cut ]] || piece=${piece:0:${#piece}-${#BASH_REMATCH[0]}}
    _paxosd_pieces+=("$piece")
    at=$((at + ${#piece}))
  done
  _paxosd_pieces+=("${text:at}")
}

# Sets $REPLY to the JSON literal of a string, like JSON.stringify.
paxosd_quote() {
  local IFS='' i
  _paxosd_cut "$1"
  for i in "${!_paxosd_pieces[@]}"; do
    _paxosd_escape "${_paxosd_pieces[i]}"
    _paxosd_pieces[i]=$REPLY
  done
  REPLY="\"${_paxosd_pieces[*]}\""
}

_paxosd_escape() {
  local LC_ALL=C text=$1 unit
  text=${text//\\/\\\\}
  text=${text//\"/\\\"}
  text=${text//"$PAXOSD_NUL"/\\u0000}
  while [[ $text =~ [$'\x01'-$'\x1f'] ]]; do
    case ${BASH_REMATCH[0]} in
      $'\b') unit='\b' ;;
      $'\f') unit='\f' ;;
      $'\n') unit='\n' ;;
      $'\r') unit='\r' ;;
      $'\t') unit='\t' ;;
      *) printf -v unit '\\u%04x' "'${BASH_REMATCH[0]}" ;;
    esac
    text=${text//"${BASH_REMATCH[0]}"/"$unit"}
  done
  # UTF-8 cannot encode a lone surrogate.
  while [[ $text =~ $'\xed'([$'\xa0'-$'\xbf'])([$'\x80'-$'\xbf']) ]]; do
    _paxosd_byte "${BASH_REMATCH[1]}" && unit=$REPLY
    _paxosd_byte "${BASH_REMATCH[2]}"
    printf -v unit '\\u%04x' $((0xd000 | (unit & 0x3f) << 6 | REPLY & 0x3f))
    text=${text//"${BASH_REMATCH[0]}"/"$unit"}
  done
  REPLY=$text
}

# Sets $REPLY to the decoded value of a JSON string literal.
paxosd_unquote() {
  local IFS='' text=${1#\"} i
  text=${text%\"}
  if [[ $text == *\\* ]]; then
    _paxosd_cut "$text"
    for i in "${!_paxosd_pieces[@]}"; do
      _paxosd_unescape "${_paxosd_pieces[i]}"
      _paxosd_pieces[i]=$REPLY
    done
    text="${_paxosd_pieces[*]}"
  fi
  _paxosd_join "$text"
}

_paxosd_unescape() {
  local LC_ALL=C text=$1 code
  if [[ $text == *\\* ]]; then
    # Mask escaped backslashes first, so that every other backslash starts an escape. FF does not occur in
    # UTF-8.
    text=${text//\\\\/$'\xff'}
    text=${text//\\\"/\"}
    text=${text//\\\//\/}
    text=${text//\\b/$'\b'}
    text=${text//\\f/$'\f'}
    text=${text//\\n/$'\n'}
    text=${text//\\r/$'\r'}
    text=${text//\\t/$'\t'}
    while [[ $text =~ \\u([0-9a-fA-F]{4}) ]]; do
      code=${BASH_REMATCH[1]}
      _paxosd_utf8 $((16#$code))
      # A backslash written as \u005c does not start an escape either.
      [[ $REPLY != \\ ]] || REPLY=$'\xff'
      text=${text//\\u"$code"/"$REPLY"}
    done
    text=${text//$'\xff'/\\}
  fi
  REPLY=$text
}

# Combines surrogate pairs into characters, in $REPLY.
_paxosd_join() {
  local LC_ALL=C text=$1 pair byte bits=0
  while [[ $text =~ $'\xed'([$'\xa0'-$'\xaf'])(.)$'\xed'([$'\xb0'-$'\xbf'])(.) ]]; do
    pair=${BASH_REMATCH[0]} bits=0
    for byte in "${BASH_REMATCH[@]:1}"; do
      _paxosd_byte "$byte"
      bits=$((bits << 6 | REPLY & 0x3f))
    done
    # Each surrogate contributes ten bits.
    _paxosd_utf8 $((0x10000 + ((bits >> 12 & 0x3ff) << 10 | bits & 0x3ff)))
    text=${text//"$pair"/"$REPLY"}
  done
  REPLY=$text
}

# Sets $REPLY to the numeric value of a byte.
_paxosd_byte() {
  printf -v REPLY %d "'$1"
  REPLY=$((REPLY & 0xff))
}

# Sets $REPLY to the UTF-8 encoding of a code point.
_paxosd_utf8() {
  local code=$1 bytes
  if ((code == 0)); then
    REPLY=$PAXOSD_NUL
    return
  elif ((code < 0x80)); then
    printf -v bytes '\\x%02x' "$code"
  elif ((code < 0x800)); then
    printf -v bytes '\\x%02x' $((0xc0 | code >> 6)) $((0x80 | code & 0x3f))
  elif ((code < 0x10000)); then
    printf -v bytes '\\x%02x' $((0xe0 | code >> 12)) $((0x80 | code >> 6 & 0x3f)) $((0x80 | code & 0x3f))
  else
    printf -v bytes '\\x%02x' $((0xf0 | code >> 18)) $((0x80 | code >> 12 & 0x3f)) $((0x80 | code >> 6 & 0x3f)) \
      $((0x80 | code & 0x3f))
  fi
  printf -v REPLY %b "$bytes"
}

# Parses the first object of a JSON text into `_paxosd_message`. Nested fields have names such as request.id
# or list.0, and strings remain JSON literals. The remaining text is left in $paxosd_rest. Fails if the text
# is not a JSON object.
declare -gA _paxosd_message=()
paxosd_parse() {
  local LC_ALL=C text=$1 masked=$1 parts i at=0 end names=('') depth=0 string='' literal='' char
  _paxosd_message=()
  # With escapes masked, every quote delimits a string, so every second part is a string.
  [[ $masked != *\\* ]] || _paxosd_mask "$text"
  IFS=\" read -r -d '' -a parts <<<"$masked" || : # read fails because the delimiter never occurs
  for ((i = 0; i < ${#parts[@]}; i++)); do
    if ((i % 2)); then
      string=\"${text:at:${#parts[i]}}\"
      at=$((at + ${#parts[i]} + 1))
      continue
    fi
    for ((end = at + ${#parts[i]}; at < end; )); do
      char=${text:at++:1}
      case $char in
        '{') names[++depth]='' ;;
        '[') names[++depth]=0 ;;
        :) names[depth]=$string string='' ;;
        , | '}' | ']')
          [[ -z $string$literal ]] || _paxosd_field "$string$literal"
          string='' literal=''
          # Advance the index of an array.
          [[ $char != , || ${names[depth]} != [0-9]* ]] || ((names[depth] += 1))
          [[ $char == , ]] || ((--depth)) || {
            paxosd_rest=${text:at}
            [[ $char == '}' ]]
            return
          }
          ;;
        [[:space:]]) ;;
        *) literal+=$char ;;
      esac
      ((depth)) || [[ $char == [[:space:]] ]] || return 1
    done
    at=$((at + 1))
  done
  return 1
}

# Sets `masked` to the text with each escape replaced by filler of the same length.
_paxosd_mask() {
  local IFS=''
  _paxosd_cut "$1"
  masked="${_paxosd_pieces[*]//\\?/__}"
}

# Stores a field under its full path.
_paxosd_field() {
  local IFS=. path
  path=${names[*]:1:depth}
  [[ -z ${names[depth]} ]] || _paxosd_message[${path//\"/}]=$1
}
