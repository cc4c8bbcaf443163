#!/usr/bin/env python3
"""The key-value application and its request format (clients/README.md, "Key-value application")."""

import json
import re
import sys

from _paxosd.output import handle_help  # after paxosd_client, which locates it
from paxosd_client import run_app, to_json, well_formed

# The error texts in responses. They are replicated state and must not change.
MALFORMED = "not a key-value request"
UNKNOWN_OPERATION = "unknown operation"
NO_KEY = "key missing"
NO_VALUE = "value missing"
NOT_FOUND = "not found"

# Grammar of a JSON object whose members are all strings. JSON parsers differ on numbers, nesting depth and
# character handling, but agree on this subset, so responses are the same in every language.
_SPACE = r"[ \t\n\r]*"
_STRING = r'"[^"\\\x00-\x1f]*(?:\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4})[^"\\\x00-\x1f]*)*"'
_MEMBER = _SPACE + _STRING + _SPACE + ":" + _SPACE + _STRING + _SPACE
_REQUEST = re.compile(_SPACE + r"\{(?:" + _MEMBER + "(?:," + _MEMBER + ")*|" + _SPACE + r")\}" + _SPACE)


def put_request(key: str, value: str) -> str:
    """Encodes a put request."""
    return to_json({"op": "put", "key": key, "value": value})


def get_request(key: str) -> str:
    """Encodes a get request."""
    return to_json({"op": "get", "key": key})


def grant(value: str) -> str:
    return to_json({"ok": True, "value": value})


def refuse(error: str) -> str:
    return to_json({"ok": False, "error": error})


class KvStore:
    """The state machine of the key-value application."""

    def __init__(self) -> None:
        self._values: dict[str, str] = {}

    def apply(self, text: str) -> str:
        """Applies one value of the log and returns the response. Never raises, whatever the input."""
        return self._answer(text, ("put", "get"))

    def look(self, text: str) -> str:
        """Handles a read. A put is rejected as an unknown operation."""
        return self._answer(text, ("get",))

    def save(self, path: str) -> None:
        """Writes a snapshot with one key per line."""
        with open(path, "w", encoding="ascii", newline="\n") as file:
            for pair in self._values.items():
                file.write(json.dumps(pair) + "\n")

    def load(self, path: str) -> None:
        """Replaces the state with a snapshot written by `save`."""
        with open(path, encoding="utf-8", newline="\n") as file:
            self._values = dict(json.loads(line) for line in file)

    def _answer(self, text: str, operations: tuple[str, ...]) -> str:
        if _REQUEST.fullmatch(text) is None:
            return refuse(MALFORMED)
        # Members are optional. Unescaping can make separate surrogates adjacent, so join them.
        request = {well_formed(name): well_formed(member) for name, member in json.loads(text).items()}
        key: str | None = request.get("key")
        value: str | None = request.get("value")
        if request.get("op") not in operations:
            return refuse(UNKNOWN_OPERATION)
        if key is None:
            return refuse(NO_KEY)
        if request["op"] == "get":
            return grant(self._values[key]) if key in self._values else refuse(NOT_FOUND)
        if value is None:
            return refuse(NO_VALUE)
        self._values[key] = value
        return grant(value)


HELP = """\
usage: kvapp.py -paxos_addr=ADDRESS -paxos_port=PORT

The key-value application of paxosd. A node runs it and passes its own address:
  paxosd start --data-dir DIR --app "python3 kvapp.py"

PAXOS_ADDR and PAXOS_PORT can provide the address instead. kvclient.py puts and gets its keys.

options:
  -V, --version  print the version
  -h, --help     print this help
"""

if __name__ == "__main__":
    handle_help(sys.argv[1:], HELP)
    store = KvStore()
    run_app(
        lambda value, request: store.apply(value),
        read=lambda value, request: store.look(value),
        save=store.save,
        load=store.load,
    )
