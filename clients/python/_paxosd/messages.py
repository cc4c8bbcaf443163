"""Message encoding and server addresses (clients/README.md, "Messages")."""

import json
import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from .errors import ProtocolError

CLIENT_REQUEST, CLIENT_RESPONSE, CLIENT_REDIRECT, CLIENT_CONN, CLIENT_CONNECT_REQUEST = 7, 8, 9, 10, 11
LOG_RESPONSE, CLIENT_APP, APP_RESPONSE, ERROR = 12, 13, 14, 16

# Maximum length of a line from a node. A longer line is a protocol error.
MAX_LINE_BYTES = 16 * 1024 * 1024
# The largest value that a cluster accepts, as measured by value_cost. It is a constant of the format.
MAX_VALUE_COST = 1_048_576
# Longer values are large. A node reads no second large value from a connection until it has responded to the
# first.
LARGE_LENGTH = 65_034
MAX_SAFE_INTEGER = 2**53 - 1

Server = tuple[str, int]

# Creating these for each message would cost more than using them.
_ENCODER = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), check_circular=False)
_DECODER = json.JSONDecoder()


def without_secrets(text: str) -> str:
    """Redacts tokens and keys in an error message, leaving only their prefix."""
    return re.sub(r"(px[kt]1)\.[\w.-]*", r"\1.…", text, flags=re.ASCII)


def well_formed(text: str) -> str:
    """Joins surrogate pairs, so that equal texts compare equal."""
    if text.isascii():
        return text
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "surrogatepass")


def to_json(value: Any) -> str:
    """Encodes compact JSON like JSON.stringify, escaping only quotes, backslashes, control characters and
    lone surrogates.
    """
    text = _ENCODER.encode(value)
    if text.isascii():
        return text
    return re.sub("[\ud800-\udfff]", lambda match: f"\\u{ord(match.group()):04x}", well_formed(text))


def encode_line(message: dict[str, Any]) -> bytes:
    """Encodes a message as one line of JSON, including the newline and omitting zero values."""
    return (to_json(_without_zero(message)) + "\n").encode("utf-8")


def _without_zero(fields: dict[str, Any]) -> dict[str, Any]:
    kept: dict[str, Any] = {}
    for name, field in fields.items():
        kind = type(field)
        if kind is dict:
            kept[name] = _without_zero(field)
        elif field:
            kept[name] = [_without_zero(item) for item in field] if kind is list else field
    return kept


def is_loggable(value: str) -> bool:
    """Whether nodes accept a value of this size. No character costs more than 12."""
    return 12 * len(value) <= MAX_VALUE_COST or value_cost(value) <= MAX_VALUE_COST


def value_cost(value: str) -> int:
    """Returns the worst-case length of a value as JSON text. Each UTF-16 unit counts two for quotes,
    backslashes and slashes, six for control characters, <, >, & and non-ASCII characters, and one
    otherwise.
    """
    two = len(re.findall(r'["\\/]', value))
    # A character outside the Basic Multilingual Plane is two units.
    pairs = len(re.findall("[\U00010000-\U0010ffff]", value))
    six = len(re.findall(r"[^\x20-\x7e]|[<>&]", value)) + pairs
    return len(value) + pairs + two + 5 * six


class Received(NamedTuple):
    """A decoded message, flattened. Absent fields have their zero value."""

    type: int
    id: int
    no: int
    noset: bool
    entry: int
    value: str = ""
    # Marks a read-only request or its response. Neither has a log entry.
    read: bool = False
    # In a LogResponse without an entry: the path of the snapshot to save or load.
    save: str = ""
    load: str = ""
    error: str = ""
    leaderaddress: str = ""
    leaderport: str = ""
    # In a ClientRedirect: the leader's IP address, if `leaderaddress` is a host name.
    leaderhost: str = ""
    # In a ClientConn: the member addresses, if they have changed.
    members: str = ""
    # In a ClientConn: the cluster name.
    cluster: str = ""
    # The response is sent again whenever it changes.
    watch: bool = False
    # In a LogResponse: the time at which the value was logged, in milliseconds since the Unix epoch.
    time_ms: int = 0
    # Marks an alarm or a call result. A call result also has the call's name, outcome and output.
    later: bool = False
    called: str = ""
    outcome: str = ""
    answer: str = ""
    # In a LogResponse without an entry: the token to commit.
    commit: str = ""
    # With `load`: how the snapshot relates to this version of the application.
    origin: str = ""
    activation: str = ""


# An entry that no log ever reaches. Any node rejects a query for it immediately, even while other requests
# wait.
_BEYOND_ALL_ENTRIES = MAX_SAFE_INTEGER
# Checks that a node is alive.
PING = {"type": CLIENT_REQUEST, "request": {"noset": True, "entry": _BEYOND_ALL_ENTRIES}}


def is_pong(message: Received) -> bool:
    """Whether a message is the response to PING."""
    return message.no == 0 and message.noset and message.entry == _BEYOND_ALL_ENTRIES


def decode_line(line: bytes) -> list[Received]:
    """Decodes a line, which may contain several messages. Raises ProtocolError."""
    try:
        text = line.decode("utf-8").strip(" \t\r\n")
        messages = []
        while text:
            parsed, end = _DECODER.raw_decode(text)
            messages.append(_flatten(parsed))
            text = text[end:].lstrip(" \t\r\n")
        return messages
    except (ValueError, RecursionError) as error:
        raise ProtocolError(f"not JSON: {line[:80]!r}") from error


def _flatten(parsed: Any) -> Received:
    if not isinstance(parsed, dict):
        raise ProtocolError("a message must be an object")
    request = parsed.get("request", {})
    if not isinstance(request, dict):
        raise ProtocolError("request must be an object")
    # Most fields are absent, and looking for each would take longer than parsing the line.
    present = {name: _READERS[name](parsed, name) for name in parsed if name in _READERS}
    return Received(
        _integer(parsed, "type"),
        _integer(request, "id"),
        _integer(request, "no"),
        _flag(request, "noset"),
        _integer(parsed if "entry" in parsed else request, "entry"),
        **present,
    )


def _flag(fields: dict[str, Any], name: str) -> bool:
    return fields.get(name) is True


def _integer(fields: dict[str, Any], name: str) -> int:
    value = fields.get(name, 0)
    if isinstance(value, int) and not isinstance(value, bool) and 0 <= value <= MAX_SAFE_INTEGER:
        return value
    raise ProtocolError(f"{name} must be an integer from 0 to 2^53 - 1")


def _text(fields: dict[str, Any], name: str) -> str:
    value = fields.get(name, "")
    if isinstance(value, str):
        return value
    raise ProtocolError(f"{name} must be a string")


# How each optional field of `Received` is read, by the type of its zero value.
_READERS: dict[str, Any] = {
    name: {bool: _flag, int: _integer, str: _text}[type(zero)] for name, zero in Received._field_defaults.items()
}


def parse_error_text(error: str) -> tuple[str, str]:
    """Splits the `error` field of an Error message, which has the form `code: text`."""
    code, _, text = error.partition(":")
    return code.strip(), text.strip()


def parse_servers(servers: str | Sequence[str]) -> list[Server]:
    """Parses HOST:PORT or PORT items, as a list or comma-separated. Raises a ValueError that identifies
    the invalid item.
    """
    parts = [servers] if isinstance(servers, str) else list(servers)
    named = [name.strip() for part in parts for name in part.split(",") if name.strip()]
    if not named:
        raise ValueError("no server given: specify at least one HOST:PORT or PORT")
    return [parse_server(name) for name in named]


def servers_in(members: str) -> list[Server]:
    """Parses a member list from a node, skipping invalid items."""
    return [server for server in map(_read_server, members.split(",")) if server]


def parse_server(name: str) -> Server:
    server = _read_server(name)
    if server is None:
        how = "use HOST:PORT or PORT, with a port from 1 to 65535"
        raise ValueError(f'"{without_secrets(name)}" is not a server address: {how}')
    return server


def _read_server(name: str) -> Server | None:
    host, colon, port = name.rpartition(":")
    if not colon:
        host = "127.0.0.1"
    elif host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    if host and re.fullmatch("[0-9]{1,5}", port) and 1 <= int(port) <= 65_535:
        return host, int(port)
    return None


def format_server(server: Server) -> str:
    """Formats an address as HOST:PORT, with an IPv6 address in brackets."""
    return ("[%s]:%d" if ":" in server[0] else "%s:%d") % server
