"""Leader discovery (clients/README.md, "Client")."""

import asyncio
from collections.abc import Callable
from typing import NamedTuple

from .connection import ClusterInfo
from .credentials import Credentials
from .failure_detector import Limits, call_later
from .handshake import UNREACHABLE, Handshake, HandshakeResult
from .messages import Server, format_server
from .pending import backoff_ms

# Maximum consecutive redirects. Beyond it, the nodes are assumed to redirect in a loop and the next server is
# tried.
MAX_REDIRECTS = 8
# Delay before the next attempt when a redirect points to an unresponsive leader.
ELECTION_PAUSE_MS = 100
# The error code for a missing or invalid token.
NOT_ALLOWED = "not-allowed"
# Error codes that end a session.
SESSION_OVER = {"no-such-session", "session-expired", "session-taken-over"}


class LeaderFinderCallbacks(NamedTuple):
    """Callbacks into the client that needs the leader."""

    # The session to resume, or 0 for a new one.
    session: Callable[[], int]
    # Whether any request still needs a leader.
    is_waiting: Callable[[], bool]
    # A node has resumed the requested session or opened a new one.
    on_found: Callable[[HandshakeResult, int], None]
    # Every known server has denied access.
    on_barred: Callable[[str, str], None]
    # The session cannot be resumed.
    on_session_over: Callable[[str, str], None]


class LeaderFinder:
    """Tries the servers in turn and moves on when one refuses. If a server does not respond within the
    hedge delay, the next is tried concurrently, and the first completed handshake wins.
    """

    def __init__(
        self,
        servers: list[Server],
        limits: Limits,
        callbacks: LeaderFinderCallbacks,
        credentials: Credentials | None,
        cluster_info: ClusterInfo,
    ) -> None:
        # The configured servers.
        self._servers = servers
        self._limits = limits
        self._callbacks = callbacks
        self._credentials = credentials
        self._cluster_info = cluster_info
        # Attempts since the last response. Determines the backoff.
        self._attempts = 0
        self._turn = 0
        self._redirects = 0
        # The server to try first: the target of a redirect, or the node that refused the session.
        self._next: Server | None = None
        self._asking: dict[Server, Handshake] = {}
        # The last failure of each server since the last successful connection.
        self._failures: dict[Server, tuple[str, str]] = {}
        self._running = False
        # The connected but unresponsive node. It is not tried again, even if other nodes redirect to it.
        self._suspect: Server | None = None
        self._timer: asyncio.TimerHandle | None = None
        # Until this time, an abandoned handshake of this client may still take over its session.
        self._rivals_until = 0.0

    def start(self, suspect: Server | None = None) -> None:
        """Starts or continues the search. `suspect` is the server of an existing connection that may be
        dead.
        """
        if self._running and self._suspect == suspect:
            return
        if not self._running:
            self._redirects = 0
        self._running = True
        self._suspect = suspect
        self._proceed()

    def stop(self) -> None:
        """Stops the search and aborts its handshakes."""
        self._running = False
        self._stop_timer()
        if self._asks_for_session():
            self._rivals_until = asyncio.get_running_loop().time() + self._limits.greeting_ms / 1000
        for hello in self._asking.values():
            hello.give_up()
        self._asking.clear()

    def succeeded(self) -> None:
        """Resets the backoff after a successful request."""
        self._attempts = 0

    def prefer(self, leader: Server) -> None:
        """Tries the given leader first."""
        self._next = leader

    def note(self, server: Server, code: str, text: str) -> None:
        self._failures[server] = (code, text)

    def has_rivals(self) -> bool:
        """Whether this client may have taken over its own session by contacting one node under two
        addresses.
        """
        return self._asks_for_session() or asyncio.get_running_loop().time() < self._rivals_until

    def _asks_for_session(self) -> bool:
        return any(hello.session > 0 for hello in self._asking.values())

    def reason(self) -> tuple[str, str] | None:
        """The reason why no leader was found. Errors from nodes come before connection failures."""
        failures = sorted(list(self._failures.items()), key=lambda failure: failure[1][0] == UNREACHABLE)
        if not failures:
            return None
        texts = [f"{format_server(server)}: {text}" for server, (_, text) in failures]
        return failures[0][1][0], "; ".join(texts)

    def _stop_timer(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = None

    def _proceed(self, least_ms: float = 0) -> None:
        """Tries the next server after the backoff, but no sooner than `least_ms`."""
        self._stop_timer()
        if not self._running:
            return
        if not self._callbacks.is_waiting():
            self._running = False
            return
        wait_ms = max(least_ms, backoff_ms(self._attempts - len(self._cluster_info.with_alternates(self._servers))))
        if wait_ms > 0:
            self._timer = call_later(wait_ms, self._ask)
        else:
            self._ask()

    def _ask(self) -> None:
        server = self._choose()
        if server is None:
            return  # every server has a handshake in progress
        self._attempts += 1
        session = self._callbacks.session()
        self._timer = call_later(self._limits.beside_ms, self._proceed)
        self._asking[server] = Handshake(
            server,
            session,
            self._limits,
            lambda greeting: self._take(server, session, greeting),
            lambda: self.note(server, "no-leader", "the node is up but knows no leader"),
            self._credentials,
            self._cluster_info,
        )

    def _choose(self) -> Server | None:
        """Returns the preferred server, or else the next one that has no handshake in progress."""
        named, self._next = self._next, None
        if named is not None and self._is_free(named):
            return named
        servers = self._cluster_info.with_alternates(self._servers)
        for _ in servers:
            server = servers[self._turn % len(servers)]
            self._turn += 1
            if self._is_free(server):
                return server
        return None

    def _is_free(self, server: Server) -> bool:
        return server != self._suspect and server not in self._asking

    def _take(self, server: Server, session: int, greeting: HandshakeResult) -> None:
        del self._asking[server]
        if greeting.kind == "connected":
            self.stop()
            self._failures.clear()
            self._cluster_info.cluster = greeting.cluster or self._cluster_info.cluster
            return self._callbacks.on_found(greeting, session)
        if greeting.kind == "redirected":
            return self._redirect(server, greeting.leader)
        self.note(server, greeting.code, greeting.text)
        if greeting.code == NOT_ALLOWED and self._is_barred():
            return self._give_up()
        # While the old connection may be alive, another node cannot end the session: a deposed leader may not
        # know it.
        if session > 0 and greeting.code in SESSION_OVER and self._suspect is None:
            self.stop()
            self._running = True
            self._callbacks.on_session_over(greeting.code, greeting.text)
            self._next = server
        self._proceed()

    def _is_barred(self) -> bool:
        return all(self._failures.get(server, ("", ""))[0] == NOT_ALLOWED for server in self._cluster_info.with_members(self._servers))

    def _give_up(self) -> None:
        """Fails the waiting requests and forgets the cluster name. A later request may be authorized, or
        reach a replacement cluster.
        """
        code, text = self.reason() or (NOT_ALLOWED, "")
        self.stop()
        self._failures.clear()
        self._cluster_info.cluster = ""
        self._callbacks.on_barred(code, text)

    def _redirect(self, server: Server, leader: Server) -> None:
        self._redirects += 1
        if self._redirects % MAX_REDIRECTS == 0:
            self.note(server, UNREACHABLE, f"{self._redirects} redirects in a row")
            self._proceed()
        elif self._is_free(leader):
            self._next = leader
            self._proceed()
        else:
            self._proceed(ELECTION_PAUSE_MS)  # the redirect target is unresponsive; an election may follow
