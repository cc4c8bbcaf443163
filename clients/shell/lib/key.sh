# shellcheck shell=bash disable=SC2034
# Client files, for a cluster with a key.

# The path of the client file and its last valid contents: the token, the CA certificates (empty for the
# system trust store) and the name expected in node certificates. The last variable is the token that the next
# message must carry.
_paxosd_file='' _paxosd_own_token='' _paxosd_certificates='' _paxosd_name='' _paxosd_token=''

# Loads the client file $1, or clears the credentials if $1 is empty. If the file is invalid, fails with the
# reason in $paxosd_text and keeps the previous credentials.
paxosd_use_credentials() {
  local LC_ALL=C file=$1 rights text name=paxosd token=''
  if [[ -z $file ]]; then
    _paxosd_file='' _paxosd_own_token=''
    return 0
  fi
  rights=$(ls -lLd -- "$file" 2>/dev/null)
  text=$([[ ! -f $file ]] || head -c 1048577 -- "$file" 2>/dev/null)
  [[ ! $text =~ (^|$'\n')'name '([A-Za-z0-9_.-]+) ]] || name=${BASH_REMATCH[2]}
  [[ ! $text =~ (^|$'\n')'token '(pxt1\.[A-Za-z0-9_.-]+) ]] || token=${BASH_REMATCH[2]}
  if [[ $file =~ px[kt]1\. ]]; then
    paxosd_text='a token was given where a client file is to be named: name the file that holds it'
  elif [[ ! -e $file ]]; then
    paxosd_text="the client file $file can't be read: there is no such file"
  elif [[ ! -f $file ]]; then
    paxosd_text="$file is not a file"
  elif [[ ${rights:7:3} != --- ]]; then
    paxosd_text="$file is open to every user of this machine; type: chmod o= $file"
  elif [[ ! -r $file ]]; then
    paxosd_text="the client file $file can't be read: the system refuses it"
  elif [[ $text =~ (^|$'\n')[[:space:]]*pxk1\. ]]; then
    paxosd_text="$file holds the key of a cluster, which is for nodes; \"paxosd key client\" makes a client file of it"
  elif [[ -z $token || $text != *-----END\ CERTIFICATE-----* && $name == paxosd ]]; then
    paxosd_text="$file is no client file, or was cut off: \"paxosd key client\" writes a line \"token …\" and certificates"
  elif [[ $text == *-----BEGIN\ CERTIFICATE-----* ]] && ! openssl x509 -noout <<<"$text" 2>/dev/null; then
    paxosd_text="the certificates in $file can't be read; copy the file again, and see that openssl is there"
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
