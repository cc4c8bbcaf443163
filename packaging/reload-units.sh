#!/bin/sh
# Runs after installation and removal. It starts no service and deletes no configuration, key or data.
set -eu

if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
