# shellcheck shell=dash
# Sourced by the wrappers of the bundled programs that are dynamically linked. The environment belongs to the user's
# program, and must reach it unchanged. But some variables would load that program's libraries or modules into ours, and
# this shell changes or drops others. These travel as PAXOSD_HIDDEN_1=NAME=VALUE and so on, until preload.cjs or
# exec_restored unpacks them. An assignment would change an inherited variable, so all names here have a prefix.

paxosd_system=/paxosd/lib/paxosd/system

hide_variables() {
  paxosd_count=0
  unset PWD SHLVL
  # shellcheck disable=SC3045 # BusyBox has read -d
  while IFS='' read -r -d '' paxosd_entry; do
    case ${paxosd_entry%%=*} in
      # Names that the shell drops, such as discovery.type, and its own variables.
      *[!A-Za-z0-9_]* | [0-9]* | IFS | OPTIND | PPID | PWD | SHLVL) ;;
      # These configure paxosd's own TLS and child processes.
      NODE_EXTRA_CA_CERTS | NODE_CHANNEL_*) continue ;;
      LD_* | GLIBC_TUNABLES | GCONV_PATH | LOCPATH | ICU_DATA | OPENSSL_* | NODE_*) unset "${paxosd_entry%%=*}" ;;
      *) continue ;;
    esac
    paxosd_count=$((paxosd_count + 1))
    export "PAXOSD_HIDDEN_$paxosd_count=$paxosd_entry"
  done </proc/self/environ
}

# exec_isolated PROGRAM ARGUMENT...: replaces the shell with a program that uses only the bundled libraries.
exec_isolated() {
  hide_variables
  set -- "$paxosd_system/lib/paxosd" --inhibit-cache --library-path "$paxosd_system/lib" "$@"
  # Process 1 inherits every orphan and must reap it, which Node.js cannot do. tini also forwards signals and the exit code.
  if [ $$ = 1 ]; then set -- "$paxosd_system/bin/tini" -- "$@"; fi
  exec "$@"
}

# exec_restored COMMAND ARGUMENT...: replaces the shell with a command of the image, which gets the hidden variables.
exec_restored() {
  # BusyBox would prefer its own applet to a command that has no path.
  paxosd_file=$(which -- "$1") || {
    echo "paxosd: no such program: $1" >&2
    exit 127
  }
  shift
  set -- "$paxosd_file" "$@"
  paxosd_count=1
  while eval "paxosd_entry=\${PAXOSD_HIDDEN_$paxosd_count-}" && [ -n "$paxosd_entry" ]; do
    set -- "$paxosd_entry" "$@"
    unset "PAXOSD_HIDDEN_$paxosd_count"
    paxosd_count=$((paxosd_count + 1))
  done
  exec "$paxosd_system/bin/env" -- "$@"
}
