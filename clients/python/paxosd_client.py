"""The paxosd client library and application SDK. Requires Python 3.15 or later and only the standard
library.

    with Client("7001,7002,7003") as client:
        print(client.request("hello").value)

    async with AsyncClient("7001,7002,7003") as client:
        print((await client.request("hello")).value)

    run_app(lambda value, request: value.upper())

clients/README.md specifies the behaviour, and the docstrings cite its sections. The implementation is
in the directory `_paxosd` next to this file; copy both together.
"""

import importlib.util
import os
import sys


def _find_package() -> None:
    """Imports `_paxosd` from the adjacent directory if it is not on the path, as when this file is loaded
    by its path.
    """
    if importlib.util.find_spec("_paxosd") is not None:
        return
    folder = os.path.join(os.path.dirname(os.path.abspath(__file__)), "_paxosd")
    spec = importlib.util.spec_from_file_location(
        "_paxosd", os.path.join(folder, "__init__.py"), submodule_search_locations=[folder]
    )
    if spec is None or spec.loader is None or not os.path.isdir(folder):
        raise ImportError(f"{__file__} needs the directory _paxosd next to it; copy both")
    package = importlib.util.module_from_spec(spec)
    sys.modules["_paxosd"] = package
    spec.loader.exec_module(package)


_find_package()

from _paxosd.app import AppHandler, Database, read_app_address, run_app, serve_app  # noqa: E402
from _paxosd.async_client import AsyncClient  # noqa: E402
from _paxosd.client import Client  # noqa: E402
from _paxosd.core import ASK_AGAIN, GO_ELSEWHERE, NUMBER_WINDOW  # noqa: E402
from _paxosd.errors import (  # noqa: E402
    ERROR_CODES,
    Answer,
    AppError,
    Asked,
    DefiniteError,
    ExecutedError,
    ProtocolError,
    RequestError,
    Session,
    UnknownOutcomeError,
    certainty_of,
    request_error,
)
from _paxosd.handshake import UNREACHABLE  # noqa: E402
from _paxosd.leader_finder import MAX_REDIRECTS, SESSION_OVER  # noqa: E402
from _paxosd.messages import (  # noqa: E402
    APP_RESPONSE,
    CLIENT_APP,
    CLIENT_CONN,
    CLIENT_CONNECT_REQUEST,
    CLIENT_REDIRECT,
    CLIENT_REQUEST,
    CLIENT_RESPONSE,
    ERROR,
    LOG_RESPONSE,
    MAX_LINE_BYTES,
    MAX_SAFE_INTEGER,
    MAX_VALUE_COST,
    Received,
    Server,
    decode_line,
    encode_line,
    format_server,
    parse_error_text,
    parse_servers,
    to_json,
    value_cost,
    well_formed,
)
from _paxosd.pending import FIRST_BACKOFF_MS, LONGEST_BACKOFF_MS, backoff_ms  # noqa: E402
from _paxosd.requests import AppRequest  # noqa: E402
from _paxosd.sqlite_app import SqliteApp  # noqa: E402
from _paxosd.testing import PendingAlarm, PendingCall, TestDriver  # noqa: E402
from _paxosd.watch import WatchEvent  # noqa: E402

__all__ = [
    "APP_RESPONSE",
    "ASK_AGAIN",
    "Answer",
    "AppError",
    "AppHandler",
    "AppRequest",
    "Asked",
    "AsyncClient",
    "CLIENT_APP",
    "CLIENT_CONN",
    "CLIENT_CONNECT_REQUEST",
    "CLIENT_REDIRECT",
    "CLIENT_REQUEST",
    "CLIENT_RESPONSE",
    "Client",
    "Database",
    "DefiniteError",
    "ERROR",
    "ERROR_CODES",
    "ExecutedError",
    "FIRST_BACKOFF_MS",
    "GO_ELSEWHERE",
    "LOG_RESPONSE",
    "LONGEST_BACKOFF_MS",
    "MAX_LINE_BYTES",
    "MAX_REDIRECTS",
    "MAX_SAFE_INTEGER",
    "MAX_VALUE_COST",
    "NUMBER_WINDOW",
    "PendingAlarm",
    "PendingCall",
    "ProtocolError",
    "Received",
    "RequestError",
    "SESSION_OVER",
    "Server",
    "Session",
    "SqliteApp",
    "TestDriver",
    "UNREACHABLE",
    "UnknownOutcomeError",
    "WatchEvent",
    "backoff_ms",
    "certainty_of",
    "decode_line",
    "encode_line",
    "format_server",
    "parse_error_text",
    "parse_servers",
    "read_app_address",
    "request_error",
    "run_app",
    "serve_app",
    "to_json",
    "value_cost",
    "well_formed",
]

# Tracebacks, logs and pickles must show the public module name.
for _name in __all__:
    if getattr(globals()[_name], "__module__", "").startswith("_paxosd."):
        globals()[_name].__module__ = __name__
del _name
