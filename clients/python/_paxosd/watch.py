"""Watches: reads whose response is sent again whenever it changes (clients/README.md, "Watches")."""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from .connection import ClusterInfo, Connection
from .credentials import Credentials, advise
from .errors import Asked, DefiniteError
from .failure_detector import Limits, call_later
from .handshake import UNREACHABLE, read_redirect
from .messages import (
    CLIENT_REDIRECT,
    CLIENT_REQUEST,
    CLIENT_RESPONSE,
    ERROR,
    PING,
    Received,
    Server,
    format_server,
    is_pong,
    parse_error_text,
)
from .pending import backoff_ms

# A node is pinged after this much idle time.
QUIET_MS = 15_000
# Errors that every node would return. The last means that the client has seen an entry that this log lacks:
# the cluster was replaced or restored from an older backup.
FINAL = {"malformed", "line-too-long", "value-too-large", "answer-too-large", "not-known-chosen"}
# No application handles reads. If one did before, it is restarting.
NO_READS = "not-connected"
NOT_ALLOWED = "not-allowed"


class WatchEvent(NamedTuple):
    """One result of a watch. It reflects all log entries below `entry`."""

    value: str
    entry: int


class WatchStream:
    """A running watch with its own connection. It fails over to another server and never returns an older
    state. A result that the consumer has not taken is replaced by the next one.
    """

    def __init__(
        self,
        value: str,
        timeout_ms: float,
        entry: int,
        servers: list[Server],
        limits: Limits,
        credentials: Credentials | None,
        cluster_info: ClusterInfo,
        wake: Callable[[], None],
    ) -> None:
        self.value = value
        self.entry = entry
        self.servers = servers
        self.limits = limits
        self.credentials = credentials
        self.cluster_info = cluster_info
        # Called when a result is available or the watch has ended.
        self.wake = wake
        self.closed = False
        self.error: DefiniteError | None = None
        self._last: str | None = None
        # A deque, because `take` runs in another thread and must remove the result atomically.
        self._newest: deque[WatchEvent] = deque(maxlen=1)
        self._connection: Connection | None = None
        self._opening: asyncio.Task[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._turn = 0
        self._attempts = 0
        # The target of the last redirect.
        self._named: Server | None = None
        # The failure of each server since the last result.
        self._failures: dict[Server, tuple[str, str]] = {}
        self._deadline = call_later(timeout_ms, lambda: self._expire(timeout_ms))
        self._connect()

    def take(self) -> WatchEvent | None:
        """Returns the latest undelivered result, if any. Thread-safe."""
        try:
            return self._newest.pop()
        except IndexError:
            return None

    def close(self) -> None:
        self.closed = True
        self._stop()

    def abandon(self) -> None:
        """Releases the connection after the event loop has closed."""
        self.closed = True
        if self._connection is not None:
            self._connection.abandon()

    def _stop(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
        self._drop()
        self.wake()

    def _drop(self) -> None:
        self._set_timer(None, lambda: None)
        if self._opening is not None:
            self._opening.cancel()
        if self._connection is not None:
            self._connection.drop()
        self._connection = self._opening = None

    def _set_timer(self, delay_ms: float | None, callback: Callable[[], None]) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None if delay_ms is None else call_later(delay_ms, callback)

    def _fail(self, code: str, text: str) -> None:
        self.error = DefiniteError(code, text, Asked(0, 0, self.value))
        self._stop()

    def _expire(self, timeout_ms: float) -> None:
        code, text = self._reason()
        self._fail(code, f"{text} (timed out after {timeout_ms} ms)")

    def _reason(self) -> tuple[str, str]:
        codes = [code for code, _ in self._failures.values() if code != UNREACHABLE]
        texts = [f"{format_server(server)}: {text}" for server, (_, text) in self._failures.items()]
        return codes[0] if codes else UNREACHABLE, "; ".join(texts) or "no server responded"

    def _connect(self) -> None:
        servers = self.cluster_info.with_alternates(self.servers)
        server = self._named or servers[self._turn % len(servers)]
        if self._named is None:
            self._turn += 1
        self._named = None
        self._attempts += 1
        self._connection = Connection(
            server, self._take, lambda reason: self._leave(UNREACHABLE, reason), self.credentials, self.cluster_info
        )
        self._opening = asyncio.get_running_loop().create_task(self._connection.open())
        self._ask()
        self._connection.send(PING)
        self._expect_message()

    def _ask(self) -> None:
        request = {"no": 1, "value": self.value, "entry": self.entry}
        if self._connection is not None:
            self._connection.send({"type": CLIENT_REQUEST, "request": request, "read": True, "watch": True})

    def _expect_message(self) -> None:
        """Starts the timeout for the node's next message."""
        silence_ms = self.limits.greeting_ms
        self._set_timer(silence_ms, lambda: self._leave(UNREACHABLE, f"no response for {silence_ms} ms"))

    def _rest(self) -> None:
        """Schedules a ping for when the connection has been idle."""

        def question() -> None:
            if self._connection is not None:
                self._connection.send(PING)
            self._expect_message()

        self._set_timer(QUIET_MS, question)

    def _take(self, message: Received) -> None:
        self._rest()
        if is_pong(message):
            return
        if message.type == CLIENT_RESPONSE and message.read and not message.watch:
            self._refused("malformed", "the node does not support watches; upgrade it")
        elif message.type == CLIENT_RESPONSE and message.read:
            self._attempts = 0
            self._failures.clear()
            self._deliver(WatchEvent(message.value, message.entry))
        elif message.type == CLIENT_REDIRECT:
            target = read_redirect(message)
            self._named = target.leader if target.kind == "redirected" else None
            self._leave("no-leader", "the node has no application that serves reads")
        elif message.type == ERROR:
            code, text = parse_error_text(message.error)
            self._refused(code, advise(code, text, self.credentials))

    def _deliver(self, news: WatchEvent) -> None:
        if news.entry < self.entry or news.value == self._last:
            return
        if self._deadline is not None:
            self._deadline.cancel()
        self.entry, self._last = news.entry, news.value
        self._newest.append(news)
        self.wake()

    def _refused(self, code: str, text: str) -> None:
        if code in FINAL or (code == NO_READS and self._last is None):
            return self._fail(code, text)
        self._leave(code, text)
        if all(self._failures.get(server, ("",))[0] == NOT_ALLOWED for server in self.servers):
            self._fail(NOT_ALLOWED, self._reason()[1])

    def _leave(self, code: str, text: str) -> None:
        """Fails over to the next server, with a backoff once all servers have failed."""
        if self._connection is None:
            return
        self._failures[self._connection.server] = (code, text)
        self._drop()
        self._set_timer(backoff_ms(self._attempts - len(self.servers) - 1), self._connect)
