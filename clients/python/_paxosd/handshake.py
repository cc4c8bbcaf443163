"""The handshake that opens a session with a node."""

import asyncio
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from .connection import ClusterInfo, Connection
from .credentials import Credentials, advise
from .failure_detector import Limits, call_later
from .messages import (
    CLIENT_CONN,
    CLIENT_CONNECT_REQUEST,
    CLIENT_REDIRECT,
    ERROR,
    PING,
    Received,
    Server,
    is_pong,
    parse_error_text,
)

# The local error code for a node that could not be reached.
UNREACHABLE = "unreachable"


class HandshakeResult(NamedTuple):
    """The result of a handshake: connected, redirected to `leader`, or refused with `code` and `text`."""

    kind: str
    connection: Connection | None = None
    id: int = 0
    no: int = 0
    leader: Server = ("", 0)
    # The cluster name, or empty if the node sent none.
    cluster: str = ""
    code: str = ""
    text: str = ""


def read_redirect(message: Received) -> HandshakeResult:
    port = message.leaderport
    if message.leaderaddress and re.fullmatch("[0-9]{1,5}", port) and 1 <= int(port) <= 65_535:
        return HandshakeResult("redirected", leader=(message.leaderaddress, int(port)))
    return HandshakeResult("refused", code="no-leader", text="the redirect contains no leader address")


def read_handshake_result(message: Received, connection: Connection) -> HandshakeResult | None:
    if message.type == CLIENT_CONN and message.id > 0:
        return HandshakeResult("connected", connection, message.id, message.no, cluster=message.cluster)
    if message.type == CLIENT_CONN:
        return HandshakeResult("refused", code=UNREACHABLE, text="ClientConn without request.id")
    if message.type == CLIENT_REDIRECT:
        return read_redirect(message)
    if message.type == ERROR:
        code, text = parse_error_text(message.error)
        return HandshakeResult("refused", code=code, text=text)
    return None


class Handshake:
    """Connects and opens a session. `on_done` is called once, unless the handshake is cancelled. An
    unreachable or unresponsive node yields the code `unreachable`. There is no timeout while the node
    responds to pings, because it completes the handshake once it knows a leader, or times out itself.
    """

    def __init__(
        self,
        server: Server,
        session: int,
        limits: Limits,
        on_done: Callable[[HandshakeResult], None],
        on_alive: Callable[[], None],
        credentials: Credentials | None,
        cluster_info: ClusterInfo,
    ) -> None:
        # The session to resume, or 0 for a new one.
        self.session = session
        self._greeting_ms = limits.greeting_ms
        self._on_done = on_done
        self._on_alive = on_alive
        self._lives = False
        self._connection = Connection(server, self._take, self._unreachable, credentials, cluster_info)
        self._credentials = credentials
        self._opening = asyncio.get_running_loop().create_task(self._connection.open())
        self._question = call_later(limits.beside_ms, self._ask)
        self._deadline = call_later(limits.greeting_ms, self._check)
        hello: dict[str, Any] = {"type": CLIENT_CONNECT_REQUEST, "watch": True}
        self._connection.send({**hello, "request": {"id": session}} if session else hello)

    def give_up(self) -> None:
        self._stop_timers()
        self._opening.cancel()
        self._connection.drop()

    def _stop_timers(self) -> None:
        for timer in (self._question, self._deadline):
            if timer is not None:
                timer.cancel()

    def _settle(self, greeting: HandshakeResult) -> None:
        if greeting.kind == "connected":
            self._stop_timers()
        else:
            self.give_up()
        # Synchronous, so that later messages in the same chunk reach the new owner.
        self._on_done(greeting)

    def _unreachable(self, text: str) -> None:
        self._settle(HandshakeResult("refused", code=UNREACHABLE, text=text))

    def _take(self, message: Received) -> None:
        if is_pong(message):
            self._lives = True
            return self._on_alive()
        greeting = read_handshake_result(message, self._connection)
        if greeting is not None:
            self._settle(greeting._replace(text=advise(greeting.code, greeting.text, self._credentials)))

    def _ask(self) -> None:
        self._connection.send(PING)

    def _check(self) -> None:
        if not self._lives:
            return self._unreachable(f"no response within {self._greeting_ms} ms")
        self._lives = False
        self._ask()
        self._deadline = call_later(self._greeting_ms, self._check)
