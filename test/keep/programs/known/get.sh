#!/usr/bin/env bash
# get.sh DIRECTORY [PROGRAM...]: installs tested programs, by default all, from Debian, conda-forge and the registries of
# their languages. Set KEPT_PROGRAMS=DIRECTORY to run them. Debian's packages may start services, which the tests do not use.
set -euo pipefail
known=$(cd "$(dirname "$0")" && pwd)
mkdir -p "$1"
cd "$1"
shift
[ $# -gt 0 ] || set -- bbolt better-sqlite3 cfssl django fossil gitea ihatemoney isso jupyterhub lmdb mariadb mumble \
  node-sqlite pocketbase postgresql powerdns radicale redis roundup synapse trac wordpress

from_debian() {
  apt-get install -y --no-install-recommends --no-upgrade "$@"
}

# from_pypi PROGRAM PACKAGE...
from_pypi() {
  python3 -m venv "$1"
  "$1/bin/pip" install -q "${@:2}"
}

# from_npm DIRECTORY PACKAGE...
from_npm() {
  mkdir -p "$1"
  # better-sqlite3 is compiled with the headers of this machine's Node.
  npm install --prefix "$1" --nodedir="${NODEDIR:-/usr}" "${@:2}"
}

# from_go PROGRAM DEPENDENCY PACKAGE: builds PACKAGE in the module PROGRAM-source.
from_go() (
  mkdir -p "$1-source"
  cd "$1-source"
  [ -e go.mod ] || go mod init tried
  go get "$2"
  CGO_ENABLED=${CGO_ENABLED:-0} go build -o "../$1" "$3"
)

for program in "$@"; do
  case $program in
    bbolt) from_go bbolt-server go.etcd.io/bbolt@v1.4.3 "$known/servers/bbolt_server.go" ;;
    better-sqlite3) from_npm js better-sqlite3 ;;
    cfssl)
      [ -e /usr/include/sqlite3.h ] || from_debian libsqlite3-dev
      module=github.com/cloudflare/cfssl
      CGO_ENABLED=1 GOFLAGS=-tags=libsqlite3 from_go cfssl "$module/cmd/cfssl@v1.6.5" "$module/cmd/cfssl"
      migrations=$(go -C cfssl-source list -m -f '{{.Dir}}' "$module")/certdb/sqlite/migrations
      sed --separate '/+goose Down/,$d' "$migrations"/*.sql > cfssl-schema.sql
      ;;
    django) from_pypi django django gunicorn ;;
    fossil) from_debian fossil ;;
    gitea) micromamba create -y -p "$PWD/gitea" -c conda-forge gitea ;;
    ihatemoney | isso | lmdb | radicale | roundup | trac) from_pypi "$program" "$program" ;;
    jupyterhub)
      from_pypi jupyterhub jupyterhub
      from_npm js configurable-http-proxy
      ;;
    mariadb)
      from_debian mariadb-server-core mariadb-client-core
      from_npm drivers mysql2
      ;;
    mumble) from_debian mumble-server ;;
    node-sqlite) from_npm js node@24 ;;
    pocketbase)
      package=github.com/pocketbase/pocketbase/examples/base
      from_go pocketbase "$package@v0.40.4" "$package"
      ;;
    postgresql)
      from_debian postgresql
      from_npm drivers pg
      ;;
    powerdns) from_debian pdns-server pdns-backend-sqlite3 ;;
    redis) from_debian redis-server ;;
    synapse) from_pypi synapse matrix-synapse ;;
    wordpress) from_debian wordpress wordpress-theme-twentytwentythree apache2 libapache2-mod-php mariadb-server ;;
    *)
      echo "get.sh: unknown program $program" >&2
      exit 2
      ;;
  esac
done
