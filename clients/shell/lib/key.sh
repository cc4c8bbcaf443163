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
  local LC_ALL=C file=$1 rights text name=paxosd token=''
  if [[ -z $file ]]; then
    _paxosd_file='' _paxosd_own_token=''
    return 0
  fi
  rights=$(ls -lLd -- "$file" 2>/dev/null)
  text=$([[ ! -f $file ]] || _paxosd_read_text "$file" 2>/dev/null)
  [[ ! $text =~ (^|$'\n')'name '([A-Za-z0-9_.-]+) ]] || name=${BASH_REMATCH[2]}
  [[ ! $text =~ (^|$'\n')'token '(pxt1\.[A-Za-z0-9_.-]+) ]] || token=${BASH_REMATCH[2]}
  if [[ $file =~ px[kt]1\. ]]; then
    paxosd_text='expected the path of a client file but got a token; pass the file that contains it'
  elif [[ ! -e $file ]]; then
    paxosd_text="cannot read client file $file: no such file"
  elif [[ ! -f $file ]]; then
    paxosd_text="$file is not a file"
  elif [[ ${rights:7:3} != --- ]]; then
    paxosd_text="$file is accessible to other users; run: chmod o= $file"
  elif [[ ! -r $file ]]; then
    paxosd_text="cannot read client file $file: permission denied"
  elif [[ $text == $'\xff\xfe'* || $text == $'\xfe\xff'* ]]; then
    paxosd_text="$file is not UTF-8 text; save it as UTF-8"
  elif [[ $text =~ (^|$'\n')[[:space:]]*pxk1\. ]]; then
    paxosd_text="$file contains a cluster key, which is only for nodes; \"paxosd key client\" creates a client file from it"
  elif [[ -z $token || $text != *-----END\ CERTIFICATE-----* && $name == paxosd ]]; then
    paxosd_text="$file is not a client file or is truncated: \"paxosd key client\" writes a line \"token …\" and certificates"
  elif [[ $text == *-----BEGIN\ CERTIFICATE-----* ]] && ! openssl x509 -noout <<<"$text" 2>/dev/null; then
    paxosd_text="the certificates in $file are invalid; copy the file again, and check that openssl is installed"
  else
    _paxosd_file=$file _paxosd_own_token=$token _paxosd_name=$name _paxosd_certificates=''
    [[ $text != *-----BEGIN\ CERTIFICATE-----* ]] || _paxosd_certificates=$text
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
