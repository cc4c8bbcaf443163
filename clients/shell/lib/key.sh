# shellcheck shell=bash disable=SC2034
# Client files, for a cluster with a key.

# The path of the client file and its last valid contents: the token, the CA certificates (empty for the
# system trust store) and the name expected in node certificates. The last variable is the token that the next
# message must carry.
_paxosd_file='' _paxosd_own_token='' _paxosd_certificates='' _paxosd_name='' _paxosd_token=''

# Prints the file $1 without a byte-order mark, trailing whitespace and empty lines, and with LF line endings.
# shellcheck disable=SC2020 # tr maps both characters to a newline
_paxosd_read_text() {
  head -c 1048577 -- "$1" | LC_ALL=C tr '\r\0' '\n\n' | LC_ALL=C sed $'1s/^\xef\xbb\xbf//; s/[ \t]*$//; /^$/d'
}

# Loads the client file $1, or clears the credentials if $1 is empty. If the file is invalid, fails with the
# reason in $paxosd_text and keeps the previous credentials.
paxosd_use_credentials() {
  local LC_ALL=C _px_file=$1 _px_rights _px_text _px_name=paxosd _px_token=''
  if [[ -z $_px_file ]]; then
    _paxosd_file='' _paxosd_own_token=''
    return 0
  fi
  _px_rights=$(ls -lLd -- "$_px_file" 2>/dev/null)
  _px_text=$([[ ! -f $_px_file ]] || _paxosd_read_text "$_px_file" 2>/dev/null)
  [[ ! $_px_text =~ (^|$'\n')'name '([A-Za-z0-9_.-]+) ]] || _px_name=${BASH_REMATCH[2]}
  [[ ! $_px_text =~ (^|$'\n')'token '(pxt1\.[A-Za-z0-9_.-]+) ]] || _px_token=${BASH_REMATCH[2]}
  if [[ $_px_file =~ px[kt]1\. ]]; then
    paxosd_text='expected the path of a client file but got a token; pass the file that contains it'
  elif [[ ! -e $_px_file ]]; then
    paxosd_text="cannot read client file $_px_file: no such file"
  elif [[ ! -f $_px_file ]]; then
    paxosd_text="$_px_file is not a file"
  elif [[ ${_px_rights:7:3} != --- ]]; then
    paxosd_text="$_px_file is accessible to other users; run: chmod o= $_px_file"
  elif [[ ! -r $_px_file ]]; then
    paxosd_text="cannot read client file $_px_file: permission denied"
  elif [[ $_px_text == $'\xff\xfe'* || $_px_text == $'\xfe\xff'* ]]; then
    paxosd_text="$_px_file is not UTF-8 text; save it as UTF-8"
  elif [[ $_px_text =~ (^|$'\n')[[:space:]]*pxk1\. ]]; then
    paxosd_text="$_px_file contains a cluster key, which is only for nodes; \"paxosd key client\" creates a client file from it"
  elif [[ -z $_px_token || $_px_text != *-----END\ CERTIFICATE-----* && $_px_name == paxosd ]]; then
    paxosd_text="$_px_file is not a client file or is truncated: \"paxosd key client\" writes a line \"token …\" and certificates"
  elif [[ $_px_text == *-----BEGIN\ CERTIFICATE-----* ]] && ! openssl x509 -noout <<<"$_px_text" 2>/dev/null; then
    paxosd_text="the certificates in $_px_file are invalid; copy the file again, and check that openssl is installed"
  else
    _paxosd_file=$_px_file _paxosd_own_token=$_px_token _paxosd_name=$_px_name _paxosd_certificates=''
    [[ $_px_text != *-----BEGIN\ CERTIFICATE-----* ]] || _paxosd_certificates=$_px_text
    return 0
  fi
  return 1
}

# Redacts tokens and keys in an error message, leaving only their prefix.
paxosd_without_secrets() {
  REPLY=$1
  while [[ $REPLY =~ px[kt]1\.[A-Za-z0-9_.-]+ ]]; do
    REPLY=${REPLY//"${BASH_REMATCH[0]}"/"${BASH_REMATCH[0]:0:5}…"}
  done
}
