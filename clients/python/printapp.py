#!/usr/bin/env python3
"""An application that prints every value and returns it as the response."""

import sys

from paxosd_client import AppRequest, run_app, to_json

from _paxosd.output import end, handle_help, write  # after paxosd_client, which locates it

HELP = """\
usage: printapp.py -paxos_addr=ADDRESS -paxos_port=PORT

Print every value of the log and return it as the response. A node runs it:
  paxosd start --data-dir DIR --app "python3 printapp.py"

options:
  -V, --version  print the version
  -h, --help     print this help
"""


def print_update(value: str, request: AppRequest) -> str:
    line = f"entry {request.entry}, client {request.id}, request {request.no}: {to_json(value)}\n"
    error = write(sys.stdout, line)
    if error is None:
        return value
    write(sys.stderr, f"printapp: cannot print entry {request.entry}: {error.strerror}\n")
    end(1)


if __name__ == "__main__":
    handle_help(sys.argv[1:], HELP)
    run_app(print_update)
