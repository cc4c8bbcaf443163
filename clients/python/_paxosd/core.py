"""The client state machine, on one event loop (clients/README.md, "Client")."""

import asyncio
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Any

from .connection import ClusterInfo, Connection
from .credentials import Credentials
from .errors import Answer, Asked, DefiniteError, Session, certainty_after, certainty_of
from .failure_detector import DetectorActions, FailureDetector, Limits, call_later
from .follower_reads import FollowerReads
from .futures import Waiter
from .handshake import UNREACHABLE, HandshakeResult, read_redirect
from .leader_finder import SESSION_OVER, LeaderFinder, LeaderFinderCallbacks
from .messages import (
    CLIENT_REDIRECT,
    CLIENT_REQUEST,
    CLIENT_RESPONSE,
    ERROR,
    MAX_VALUE_COST,
    PING,
    Received,
    Server,
    is_loggable,
    is_pong,
    parse_error_text,
    value_cost,
    well_formed,
)
from .pending import Pending, backoff_ms
from .throttle import Throttle, now_ms
from .watch import WatchStream

# Maximum distance of a new request number from the oldest unanswered one. Nodes retain the last 256 of a
# session.
NUMBER_WINDOW = 128

QUEUED = ("overloaded", "the request was queued behind earlier requests")

# Errors after which the request is retried on the same connection after a delay.
ASK_AGAIN = {"overloaded", "too-many-requests", "timeout", "app-left"}
# Errors that concern the node rather than the request. The request is retried on another node.
GO_ELSEWHERE = {"no-leader", "leadership-lost", "stopping", "not-connected"}


class Core:
    """The client state. It is confined to one event loop and needs no locks."""

    def __init__(
        self,
        servers: list[Server],
        session: Session | None,
        timeout_ms: float,
        limits: Limits,
        max_in_flight: int,
        credentials: Credentials | None,
        cluster_info: ClusterInfo,
    ) -> None:
        self.servers = servers
        self.session = session
        self.timeout_ms = timeout_ms
        self.limits = limits
        self.max_in_flight = max_in_flight
        self.throttle = Throttle()
        self.credentials = credentials
        self.closed = False
        # The session has ended. No new request is sent in it, but requests in flight may still complete.
        self.retiring = False
        self.connection: Connection | None = None
        # Detects a server that stops responding on the current connection.
        self.detector: FailureDetector | None = None
        callbacks = LeaderFinderCallbacks(
            session=lambda: 0 if self.session is None else self.session.id,
            is_waiting=lambda: bool(self.numbered or self.waiting),
            on_found=self._adopt,
            on_barred=self._bar,
            on_session_over=self._lose_session,
        )
        # Pins the client to one cluster, even if another cluster later listens at the configured addresses.
        self.cluster_info = cluster_info
        self.finder = LeaderFinder(servers, limits, callbacks, credentials, self.cluster_info)
        self.follower_reads = FollowerReads(servers, limits, credentials, self.cluster_info)
        # Pending reads of a client that cannot open a session.
        self.reading: set[asyncio.Task[None]] = set()
        self.streams: set[WatchStream] = set()
        # The number of requests submitted so far.
        self.enqueued = 0
        self.waiting: deque[Pending] = deque()
        self.numbered: dict[int, Pending] = {}
        # Helper clients, each of which resolves an unknown outcome in an earlier session.
        self.others: set[Core] = set()
        # Called when no request is pending.
        self.on_idle: Callable[[], None] = lambda: None

    def request(self, future: Waiter, value: str, timeout_ms: float | None, read: bool = False) -> None:
        if read and self._reads_only():
            return self.read_from_follower(future, value, timeout_ms, 0)
        self._enqueue(Pending(value, None, read), future, timeout_ms)

    def read_from_follower(self, future: Waiter, value: str, timeout_ms: float | None, age_ms: float) -> None:
        """Performs a follower read. If no server responds in time, the leader gets the remaining timeout."""
        limit_ms = self.timeout_ms if timeout_ms is None else timeout_ms
        loop = asyncio.get_running_loop()
        if self._reads_only():
            task = loop.create_task(self.follower_reads.read_alone(future, value, age_ms, limit_ms))
            self.reading.add(task)
            return task.add_done_callback(self.reading.discard)
        began = loop.time()

        def done(answer: Answer | None) -> None:
            if answer is not None:
                future.settle(answer)
            elif future.cancelled():
                future.set_running_or_notify_cancel()
            else:
                self.request(future, value, max(0, limit_ms - 1000 * (loop.time() - began)), read=True)

        if self.closed:
            return done(None)
        self.follower_reads.read(value, age_ms, done, min(limit_ms, self.limits.beside_ms))

    def _reads_only(self) -> bool:
        return self.credentials is not None and self.credentials.reads_only

    def watch(self, value: str, timeout_ms: float | None, entry: int, wake: Callable[[], None]) -> WatchStream:
        limit_ms = self.timeout_ms if timeout_ms is None else timeout_ms
        stream = WatchStream(value, limit_ms, entry, self.servers, self.limits, self.credentials, self.cluster_info, wake)
        self.streams.add(stream)
        if self.closed:
            stream.close()
        return stream

    def unwatch(self, stream: WatchStream) -> None:
        self.streams.discard(stream)
        stream.close()

    def query(self, future: Waiter, entry: int, timeout_ms: float | None) -> None:
        self._enqueue(Pending("", entry), future, timeout_ms)

    def ask_again(self, future: Waiter, asked: Asked, timeout_ms: float | None) -> None:
        if asked.entry is not None:
            return self.query(future, asked.entry, timeout_ms)
        if self.session is None or self.session.id != asked.id:
            return self._ask_in_its_session(future, asked, timeout_ms)
        known = self.numbered.get(asked.no)
        if known is not None:
            return self._join(known, future, timeout_ms)
        pending = Pending(asked.value, None)
        pending.doubt = True
        self._join(pending, future, timeout_ms)
        self._number(pending, asked.no)
        self._pump()

    def _ask_in_its_session(self, future: Waiter, asked: Asked, timeout_ms: float | None) -> None:
        session = Session(asked.id, asked.no + 1)
        other = Core(self.servers, session, self.timeout_ms, self.limits, self.max_in_flight, self.credentials, ClusterInfo())
        other.cluster_info.cluster, other.cluster_info.members = self.cluster_info.cluster, self.cluster_info.members
        other.on_idle = partial(self._part_with, other)
        self.others.add(other)
        other.ask_again(future, asked, timeout_ms)

    def _part_with(self, other: Core) -> None:
        self.others.discard(other)
        other.close()

    def give_up(self, future: Waiter) -> None:
        """Handles the cancellation of a request by its caller."""
        for pending in [*self.numbered.values(), *self.waiting]:
            if future in pending.futures:
                future.set_running_or_notify_cancel()
                return self._dismiss(pending, future)
        for other in list(self.others):
            other.give_up(future)

    def _dismiss(self, pending: Pending, future: Waiter) -> None:
        """Detaches one caller of a request. When no caller remains, the request is discarded and frees its
        slot.
        """
        pending.detach(future)
        if not pending.futures:
            self._forget(pending)
            self._settled()

    def close(self) -> None:
        if self.closed:
            return
        self.closed = True
        for other in self.others:
            other.close()
        self.finder.stop()
        self.follower_reads.close()
        for stream in self.streams:
            stream.close()
        self._disconnect()
        self._reject_all("closed", "the client was closed")

    def abandon(self) -> None:
        """Releases the connections after the event loop has closed."""
        self.closed = True
        for connection in (self.connection, self.follower_reads.connection):
            if connection is not None:
                connection.abandon()
        for stream in self.streams:
            stream.abandon()
        for other in self.others:
            other.abandon()

    def _reject_all(self, code: str, text: str) -> None:
        for pending in [*self.numbered.values(), *self.waiting]:
            self._reject(pending, "unknown" if pending.doubt else "definite", code, text)

    def _bar(self, code: str, text: str) -> None:
        self._reject_all(code, text)
        self._settled()

    def trouble(self) -> str | None:
        """Returns the reason why the client has no connection. Thread-safe."""
        reason = self.finder.reason() if self.connection is None else None
        return "{}: {}".format(*reason) if reason else None

    def _enqueue(self, pending: Pending, future: Waiter, timeout_ms: float | None) -> None:
        self._join(pending, future, timeout_ms)
        self.enqueued += 1
        pending.order = self.enqueued
        pending.timeout_ms = self.timeout_ms if timeout_ms is None else timeout_ms
        pending.deadline_ms = now_ms() + pending.timeout_ms
        self.waiting.append(pending)
        self._pump()

    def _join(self, pending: Pending, future: Waiter, timeout_ms: float | None) -> None:
        """Attaches a caller, with its own timeout, to a request."""
        limit_ms = self.timeout_ms if timeout_ms is None else timeout_ms
        pending.futures[future] = call_later(limit_ms, partial(self._expire, pending, future, limit_ms))

    def _pump(self) -> None:
        """Sends all requests that are ready, connecting first if necessary."""
        if self.closed:
            return
        if self.throttle.has_abandoned_backlog():
            # A node drops the queued requests of a closed connection.
            self._disconnect()
        if self.connection is None:
            if self.numbered or self.waiting:
                self.finder.start()
            return
        self._send_in_order(self.connection)
        if not self.waiting:
            self.throttle.queue_emptied()
        self._watch()

    def _send_in_order(self, connection: Connection) -> None:
        """Sends retries and then new requests. None overtakes a request that waits for its backoff."""
        for pending in self.numbered.values():
            if pending.in_flight:
                continue
            if pending.is_backing_off:
                return
            self._send(pending, connection)
        while self.waiting:
            pending = self.waiting[0]
            if self.throttle.should_shed(pending.timeout_ms, pending.deadline_ms):
                self._reject(pending, "definite", *QUEUED)
                continue
            if self.session is None or not self._may_number(self.session):
                return
            if not pending.may_send(self.session):
                self._reject(pending, "definite", *QUEUED)
                continue
            self.waiting.popleft()
            self._number(pending, self.session.no)
            self._send(pending, connection)

    def _may_number(self, session: Session) -> bool:
        if self.retiring or len(self.numbered) >= self.max_in_flight or self.throttle.is_full(len(self.numbered)):
            return False
        oldest = next((pending.no for pending in self.numbered.values() if not pending.is_old), session.no)
        if session.no >= oldest + NUMBER_WINDOW:
            return False
        # Only one large request may be in flight, because a ping would be queued behind a second one.
        return not self.waiting[0].is_long or not any(pending.is_long for pending in self.numbered.values())

    def _number(self, pending: Pending, no: int) -> None:
        assert self.session is not None
        pending.id, pending.no = self.session.id, no
        pending.is_old = no < self.session.no
        self.session = Session(self.session.id, max(self.session.no, no + 1))
        self.numbered[no] = pending

    def _send(self, pending: Pending, connection: Connection) -> None:
        pending.in_flight = True
        request: dict[str, Any] = {"id": pending.id, "no": pending.no}
        if pending.entry is None:
            request["value"] = pending.value
        else:
            request.update(noset=True, entry=pending.entry)
        connection.send({"type": CLIENT_REQUEST, "request": request, "read": pending.read})

    def _watch(self) -> None:
        """Runs the failure detector while requests are in flight. The node may be suspended or
        partitioned.
        """
        if self.detector is None:
            return
        is_busy = any(pending.in_flight for pending in self.numbered.values())
        self.throttle.set_busy(is_busy)
        if is_busy:
            self.detector.begin()
        else:
            self.detector.end()

    def _adopt(self, greeting: HandshakeResult, asked: int) -> None:
        connection = greeting.connection
        assert connection is not None
        # Any previous connection has been unresponsive for too long.
        self._disconnect()
        if asked > 0 and greeting.id != asked:
            self._lose_session("session-lost", f"the node assigned session {greeting.id} instead of {asked}")
        self.session = Session(greeting.id, max(greeting.no, 1 if self.session is None else self.session.no))
        self.connection = connection
        acts = DetectorActions(
            ask=lambda: connection.send(PING),
            doubt=lambda: self.finder.start(connection.server),
            trust=self.finder.stop,
            give_up=lambda: self._lost(UNREACHABLE, f"no response for {self.limits.silence_ms} ms"),
        )
        self.detector = FailureDetector(self.limits, acts)
        connection.on_message, connection.on_closed = self._take, partial(self._lost, UNREACHABLE)
        self._pump()

    def _take(self, message: Received) -> None:
        if self.detector is not None:
            self.detector.record("pong" if is_pong(message) else "answers")
        if is_pong(message):
            return
        if message.type == CLIENT_RESPONSE:
            self._answered(message)
        elif message.type == ERROR:
            self._refused(message)
        elif message.type == CLIENT_REDIRECT:
            target = read_redirect(message)
            if target.kind == "redirected":
                self.finder.prefer(target.leader)
            self._lost(UNREACHABLE, "the node is no longer the leader")

    def _answered(self, message: Received) -> None:
        pending = self._find(message)
        self.throttle.responded(is_late=pending is None)
        if pending is None:
            return
        self.finder.succeeded()
        self._forget(pending)
        pending.resolve(message)
        self._settled()

    def _find(self, message: Received) -> Pending | None:
        """Finds the request that a message refers to. A query response may carry the number of the request
        that it found.
        """
        if message.id > 0 and (self.session is None or message.id != self.session.id):
            return self._find_query(message)
        pending = self.numbered.get(message.no)
        if pending is not None and pending.in_flight and (pending.entry is None) == (not message.noset):
            return pending
        return self._find_query(message) if message.noset else None

    def _find_query(self, message: Received) -> Pending | None:
        asking = (pending for pending in self.numbered.values() if pending.in_flight)
        return next((pending for pending in asking if pending.entry == message.entry), None)

    def _refused(self, message: Received) -> None:
        code, text = parse_error_text(message.error)
        foreign = message.id > 0 and (self.session is None or message.id != self.session.id)
        pending = self.numbered.get(message.no) if message.no > 0 else self._only_one_in_flight(code)
        if pending is None or foreign:
            if message.no == 0:
                self._connection_refused(code, text)
            return
        was_sent_once = not pending.doubt
        pending.refused(certainty_of(code), code, text)
        if code in GO_ELSEWHERE:
            return self._lost(code, text)
        if code in ASK_AGAIN:
            return self._ask_again_later(pending)
        if code in SESSION_OVER:
            self.retiring = True
        # An expired session executes nothing, so a request that was sent only once can move to the next
        # session.
        if code in SESSION_OVER and (pending.read or (was_sent_once and code != "session-taken-over")):
            self._take_back(pending)
        else:
            self._reject(pending, certainty_after(pending.doubt, code), code, text)
        self._settled()

    def _only_one_in_flight(self, code: str) -> Pending | None:
        """The error for a malformed request has no number, but is unambiguous if only one request is in
        flight.
        """
        if code not in ("malformed", "line-too-long", "value-too-large"):
            return None
        in_flight = [pending for pending in self.numbered.values() if pending.in_flight]
        return in_flight[0] if len(in_flight) == 1 else None

    def _connection_refused(self, code: str, text: str) -> None:
        # If one node is known under two addresses, this client's own later handshake may have taken the
        # session over.
        is_lost = code in SESSION_OVER and not (code == "session-taken-over" and self.finder.has_rivals())
        if self.connection is not None:
            self.finder.note(self.connection.server, code, text)
        self._disconnect()
        if is_lost:
            self._lose_session(code, text)
        self._pump()

    def _ask_again_later(self, pending: Pending) -> None:
        def ready() -> None:
            pending.retry_timer = None
            self._pump()

        pending.stop_retry()
        wait_ms = backoff_ms(pending.retries)
        pending.retries += 1
        pending.retry_timer = call_later(wait_ms, ready)
        self._watch()

    def _lost(self, code: str, text: str) -> None:
        """Drops the connection. Its requests are retried on another node."""
        if self.connection is not None:
            self.finder.note(self.connection.server, code, text)
        self._disconnect()
        self._pump()

    def _disconnect(self) -> None:
        if self.detector is not None:
            self.detector.end()
        self.detector = None
        if self.connection is not None:
            self.connection.drop()
        self.connection = None
        self.throttle.disconnected()
        for pending in self.numbered.values():
            pending.disconnected()

    def _lose_session(self, code: str, text: str) -> None:
        """Fails the requests that may have been executed in the lost session. The others move to the next
        session.
        """
        self.session = None
        self.retiring = False
        unsent = []
        for pending in list(self.numbered.values()):
            if pending.doubt and pending.entry is None:
                self._reject(pending, "unknown", code, text)
            else:
                unsent.append(pending)
        self.numbered.clear()
        for pending in unsent:
            pending.renumbered()
        self.waiting.extendleft(reversed(unsent))

    def _take_back(self, pending: Pending) -> None:
        """Requeues a request for the next session, ahead of all requests that were submitted after it."""
        del self.numbered[pending.no]
        pending.renumbered()
        place = next((i for i, other in enumerate(self.waiting) if other.order > pending.order), len(self.waiting))
        self.waiting.insert(place, pending)

    def _settled(self) -> None:
        if self.retiring and not self.numbered:
            self._disconnect()
            self.session = None
            self.retiring = False
        if not self.numbered and not self.waiting:
            self.on_idle()
        self._pump()

    def _forget(self, pending: Pending) -> None:
        pending.stop_retry()
        if self.numbered.get(pending.no) is pending:
            del self.numbered[pending.no]
        if pending.no == 0 and pending in self.waiting:
            self.waiting.remove(pending)

    def _reject(self, pending: Pending, certainty: str, code: str, text: str) -> None:
        self._forget(pending)
        pending.reject(certainty, code, text)

    def _expire(self, pending: Pending, future: Waiter, limit_ms: float) -> None:
        # Without a connection, the queue shows an outage and not an overload.
        queued = 0 if self.connection is None else len(self.waiting)
        self.throttle.timed_out(limit_ms, pending.in_flight, queued)
        if pending.doubt or pending.in_flight:
            trouble = self.trouble()
            why = "; " + trouble if trouble else ""
            error = pending.error("unknown", "timeout", f"no response within {limit_ms} ms{why}")
        else:
            code, text = self._why_unsent(pending)
            error = pending.error("definite", code, f"{text} (timed out after {limit_ms} ms)")
        future.settle(error)
        self._dismiss(pending, future)

    def _why_unsent(self, pending: Pending) -> tuple[str, str]:
        if pending.refusal is not None:
            return pending.refusal
        if self.connection is not None:
            return QUEUED
        return self.finder.reason() or (UNREACHABLE, "no server responded")


def checked(value: str) -> str:
    """Normalizes a value for sending. Raises DefiniteError if it is too large."""
    value = well_formed(value)
    if is_loggable(value):
        return value
    text = f"the value has size {value_cost(value)}, which exceeds the limit of {MAX_VALUE_COST}"
    raise DefiniteError("value-too-large", text, Asked(0, 0, value))
