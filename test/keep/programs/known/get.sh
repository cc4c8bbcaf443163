#!/usr/bin/env bash
# get.sh FOLDER: installs the tested programs from Debian, conda-forge and the registries of their languages.
# Set KEPT_PROGRAMS=FOLDER to run them.
set -euo pipefail
mkdir -p "$1"
cd "$1"

apt-get install -y --no-install-recommends fossil mumble-server pdns-server pdns-backend-sqlite3 redis-server
micromamba create -y -p "$PWD/gitea" -c conda-forge gitea

for program in isso trac roundup ihatemoney jupyterhub synapse radicale django; do
  python3 -m venv "$program"
  "$program/bin/pip" install -q "${program/#synapse/matrix-synapse}"
done
django/bin/pip install -q gunicorn

mkdir -p js
# better-sqlite3 is compiled with the headers of this machine's Node.
npm install --prefix js --nodedir="${NODEDIR:-/usr}" node@24 configurable-http-proxy better-sqlite3

mkdir -p pocketbase-source
cd pocketbase-source
[ -e go.mod ] || go mod init tried
go get github.com/pocketbase/pocketbase/examples/base@v0.36.0
CGO_ENABLED=0 go build -o ../pocketbase github.com/pocketbase/pocketbase/examples/base
