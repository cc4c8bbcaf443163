#!/usr/bin/env bash
# The key-value application (clients/README.md, "Key-value application"). Its response texts are replicated
# state and must not change.
source "${BASH_SOURCE%/*}/paxosd.sh"

readonly HELP='usage: kvapp.sh -paxos_addr=ADDRESS -paxos_port=PORT

The key-value application of paxosd. A node runs it and passes its own address:
  paxosd start --data-dir DIR --app "bash kvapp.sh"

PAXOS_ADDR and PAXOS_PORT can provide the address instead. kvclient.sh puts and gets its keys.

options:
  -V, --version  print the version
  -h, --help     print this help'

# Keys and values are JSON literals. Keys have a prefix, because the empty string, @ and * are special
# subscripts.
declare -A values=()

grant() {
  paxosd_answer="{\"ok\":true,\"value\":$1}"
}

deny() {
  paxosd_answer="{\"ok\":false,\"error\":\"$1\"}"
}

# Parses a JSON object whose members are all strings into `request`, as JSON literals. Fails for any other
# input.
declare -A request=()
read_request() {
  local LC_ALL=C IFS='' text=$1 masked outline='' parts i at=0 name=''
  request=()
  # Mask valid escapes, which cannot end a string. Any remaining backslash is invalid JSON.
  _paxosd_cut "$text"
  _paxosd_pieces=("${_paxosd_pieces[@]//\\[\"\\\/bfnrt]/__}")
  # shellcheck disable=SC2180 # the brackets are a pattern, not a subscript
  masked="${_paxosd_pieces[*]//\\u[0-9a-fA-F][0-9a-fA-F][0-9a-fA-F][0-9a-fA-F]/______}"
  [[ $masked != *\\* ]] || return 1
  IFS=\" read -r -d '' -a parts <<<"$masked"
  for ((i = 0; i < ${#parts[@]}; i++)); do
    if ((i % 2 == 0)); then
      outline+=${parts[i]//[$' \t\r\n']/}
    elif [[ ${parts[i]} == *[$'\x01'-$'\x1f']* || ${parts[i]} == *"$PAXOSD_NUL"* ]]; then
      return 1
    else
      outline+=s
      paxosd_unquote "\"${text:at:${#parts[i]}}\""
      paxosd_quote "$REPLY"
      if ((i % 4 == 1)); then name=$REPLY; else request["$name"]=$REPLY; fi
    fi
    at=$((at + ${#parts[i]} + 1))
  done
  [[ $outline =~ ^\{(s:s(,s:s)*)?\}$ ]]
}

answer() {
  local key
  read_request "$1" || {
    deny 'not a key-value request'
    return
  }
  key=k${request['"key"']:-}
  case ${request['"op"']:-}$2 in
    '"put"' | '"get"' | '"get"read') ;;
    *) deny 'unknown operation' && return ;;
  esac
  if [[ $key == k ]]; then
    deny 'key missing'
  elif [[ ${request['"op"']} == '"put"' ]]; then
    if [[ -n ${request['"value"']:-} ]]; then
      values["$key"]=${request['"value"']}
      grant "${values["$key"]}"
    else
      deny 'value missing'
    fi
  elif [[ -n ${values["$key"]:-} ]]; then
    grant "${values["$key"]}"
  else
    deny 'not found'
  fi
}

handle() {
  answer "$1" ''
}

look() {
  answer "$1" read
}

# Writes a snapshot with one key per line, in the format that all languages share. The lines are sorted, because
# the nodes compare the bytes of their snapshots.
save() {
  local key
  for key in "${!values[@]}"; do printf '[%s,%s]\n' "${key#k}" "${values["$key"]}"; done | LC_ALL=C sort >"$1"
}

load() {
  local line key
  values=()
  while IFS= read -r line; do
    # paxosd_parse accepts only objects.
    paxosd_parse "{\"pair\":$line}" || return
    # Normalize the escapes, because the snapshot may come from another language.
    paxosd_unquote "${_paxosd_message[pair.0]}" && paxosd_quote "$REPLY" && key=k$REPLY
    paxosd_unquote "${_paxosd_message[pair.1]}" && paxosd_quote "$REPLY" && values["$key"]=$REPLY
  done <"$1"
}

case ${1:-} in
  -h | --help) printf '%s\n' "$HELP" ;;
  -V | --version) printf '%s\n' "$PAXOSD_VERSION" ;;
  *) paxosd_run_app handle --read look --save save --load load -- "$@" ;;
esac
