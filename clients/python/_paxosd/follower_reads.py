"""Follower reads (clients/README.md, "Client")."""

import asyncio
from collections.abc import Callable
from typing import Any, NamedTuple

from .connection import ClusterInfo, Connection
from .credentials import Credentials
from .errors import Answer, Asked, DefiniteError
from .failure_detector import Limits, call_later
from .futures import Waiter
from .handshake import UNREACHABLE, read_redirect
from .messages import (
    CLIENT_REDIRECT,
    CLIENT_REQUEST,
    CLIENT_RESPONSE,
    MAX_SAFE_INTEGER,
    Received,
    Server,
    format_server,
    parse_error_text,
)
from .pending import backoff_ms

# Maximum reads in flight: half of a node's limit per connection.
MAX_READS_IN_FLIGHT = 64
# The error code for an invalid token.
NOT_ALLOWED = "not-allowed"
# How long a failed server is skipped.
PAUSE_S = 5.0
NO_RESPONSE = (UNREACHABLE, "no server responded")


class PendingRead(NamedTuple):
    no: int
    message: dict[str, Any]
    # Called once, with None if the read must fall back to the leader.
    done: Callable[[Answer | None], None]
    timer: asyncio.TimerHandle | None

    def finish(self, answer: Answer | None) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.done(answer)


class FollowerReads:
    """Sends reads to the first working server over a connection without a session."""

    def __init__(
        self, servers: list[Server], limits: Limits, credentials: Credentials | None, cluster_info: ClusterInfo
    ) -> None:
        self.servers = servers
        self.credentials = credentials
        self.cluster_info = cluster_info
        # A read without a response after `beside_ms` is sent to the leader.
        self.limits = limits
        self.connection: Connection | None = None
        self.opening: asyncio.Task[None] | None = None
        self.last_no = 0
        self.sent: dict[int, PendingRead] = {}
        self.waiting: list[PendingRead] = []
        # The time until which each failed server is skipped.
        self.paused: dict[Server, float] = {}
        # The most recent error from a server, or else a timeout.
        self.refusal: tuple[str, str] | None = None
        # The target of the last redirect, for a client that cannot open a session.
        self.leader: Server | None = None
        self.alone = False
        self.closed = False

    async def read_alone(self, future: Waiter, value: str, age_ms: float, timeout_ms: float) -> None:
        """Reads without a session: tries the servers in turn until one responds or the timeout expires."""
        loop = asyncio.get_running_loop()
        until = loop.time() + timeout_ms / 1000
        rounds = 0
        self.alone = True
        self.refusal = None
        while not future.cancelled():
            left_ms = 1000 * (until - loop.time())
            code, text = ("closed", "the client was closed") if self.closed else self.refusal or NO_RESPONSE
            if self.closed or left_ms <= 0 or (rounds and code == NOT_ALLOWED):
                return future.settle(DefiniteError(code, text, Asked(0, 0, value)))
            answered: asyncio.Future[Answer | None] = loop.create_future()
            self.read(value, age_ms, answered.set_result, min(left_ms, self.limits.greeting_ms))
            answer = await answered
            if answer is not None:
                return future.settle(answer)
            if self._next() is None:
                # Every server has failed.
                self.paused.clear()
                await asyncio.sleep(backoff_ms(rounds) / 1000)
                rounds += 1
        future.set_running_or_notify_cancel()

    def read(
        self,
        value: str,
        age_ms: float,
        done: Callable[[Answer | None], None],
        wait_ms: float | None = None,
    ) -> None:
        self.last_no += 1
        no = self.last_no
        request = {"no": no, "value": value}
        age = int(min(age_ms, MAX_SAFE_INTEGER))
        message = {"type": CLIENT_REQUEST, "request": request, "read": True, "age_ms": age}
        timer = call_later(self.limits.beside_ms if wait_ms is None else wait_ms, lambda: self._expire(no))
        self.waiting.append(PendingRead(no, message, done, timer))
        self._pump()

    def close(self) -> None:
        self.closed = True
        self._leave()

    def _pump(self) -> None:
        while self.waiting and len(self.sent) < MAX_READS_IN_FLIGHT:
            if self.connection is None:
                self.connection = self._connect()
            if self.connection is None:
                return self._leave()
            wanted = self.waiting.pop(0)
            self.sent[wanted.no] = wanted
            self.connection.send(wanted.message)

    def _next(self) -> Server | None:
        """Returns the first server that has not failed recently."""
        now = asyncio.get_running_loop().time()
        servers = self.cluster_info.with_alternates([*self.servers, *([self.leader] if self.leader else [])])
        return next((one for one in servers if self.paused.get(one, 0) <= now), None)

    def _connect(self) -> Connection | None:
        server = self._next()
        if server is None:
            return None
        connection = Connection(
            server, self._take, lambda reason: self._fail(UNREACHABLE, reason), self.credentials, self.cluster_info
        )
        self.opening = asyncio.get_running_loop().create_task(connection.open())
        return connection

    def _take(self, message: Received) -> None:
        if message.type == CLIENT_REDIRECT and self.alone:
            self.leader = read_redirect(message).leader
        # Any other message means that this server cannot serve reads.
        if message.type != CLIENT_RESPONSE or not message.read:
            code, text = parse_error_text(message.error)
            return self._fail(code or UNREACHABLE, text or "the node does not serve reads")
        wanted = self.sent.pop(message.no, None)
        if wanted is not None:
            wanted.finish(Answer(message.value, message.entry, 0, message.no))
            self._pump()

    def _expire(self, no: int) -> None:
        """Handles a read timeout. The server counts as failed only if this is the oldest read in flight."""
        if next(iter(self.sent), None) == no:
            return self._pause() if self.refusal else self._fail(UNREACHABLE, "no response")
        late = [one for one in (*self.sent.values(), *self.waiting) if one.no == no]
        self.sent.pop(no, None)
        self.waiting = [one for one in self.waiting if one.no != no]
        for wanted in late:
            wanted.finish(None)

    def _fail(self, code: str, text: str) -> None:
        """Records a failure. The server is not skipped if it only closed an idle connection."""
        if self.connection is not None:
            self.refusal = (code, f"{format_server(self.connection.server)}: {text}")
        self._pause()

    def _pause(self) -> None:
        if self.connection is not None and self.sent:
            self.paused[self.connection.server] = asyncio.get_running_loop().time() + PAUSE_S
        self._leave()

    def _leave(self) -> None:
        """Drops the connection. All pending reads fall back to the leader."""
        if self.opening is not None:
            self.opening.cancel()
        if self.connection is not None:
            self.connection.drop()
        self.connection = self.opening = None
        left = [*self.sent.values(), *self.waiting]
        self.sent, self.waiting = {}, []
        for wanted in left:
            wanted.finish(None)
