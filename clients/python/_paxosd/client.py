"""The blocking, thread-safe client. A background thread performs the I/O."""

import sys
import threading
import time
from collections.abc import Callable, Generator, Iterator, Sequence
from functools import partial

from .connection import ClusterInfo
from .core import Core, checked
from .credentials import find_credentials
from .errors import Answer, Asked, DefiniteError, Session, UnknownOutcomeError
from .failure_detector import Limits
from .futures import STALL_S, STALLED, AnswerFuture, wait_for_io_thread
from .io_thread import CLOSED, IoThread
from .messages import parse_servers
from .process import ProcessLocal
from .watch import WatchEvent, WatchStream

# Starts a call on the I/O thread.
Ask = Callable[[Core, AnswerFuture], None]


class Client:
    """A client of a cluster. It finds the leader, keeps one session across reconnections, and retries with
    the same request number until the timeout, so that each request is executed at most once. Any thread
    or done callback may use it. After a fork, both processes may use it, each with its own session.
    A client that is no longer referenced closes its connections once its requests have completed.

    - servers: HOST:PORT or PORT items, as a list or comma-separated.
    - session: resumes the session of an earlier client.
    - timeout_ms: the default request timeout.
    - greeting_ms: the time for one node to respond to the handshake or a ping.
    - silence_ms: the client leaves a node that responds to no pending request for this long, even if it
      responds to pings.
    - beside_ms: the hedge delay. If a server does not respond within it, the next is tried
      concurrently.
    - credentials: the path of a client file from `paxosd key client`, for a cluster with a key. The
      client then uses only TLS and presents the file's token. Default: the environment variable
      PAXOSD_CLIENT. "" means no credentials.

    Raises ValueError if a server address or the client file is invalid.
    """

    def __init__(
        self,
        servers: str | Sequence[str],
        session: Session | None = None,
        timeout_ms: float = 10_000,
        greeting_ms: float = 2000,
        silence_ms: float = 3000,
        max_in_flight: int = 64,
        beside_ms: float = 200,
        credentials: str | None = None,
    ) -> None:
        new_core = partial(
            Core,
            parse_servers(servers),
            timeout_ms=timeout_ms,
            limits=Limits(beside_ms, greeting_ms, silence_ms),
            max_in_flight=max_in_flight,
            credentials=find_credentials(credentials),
            cluster_info=ClusterInfo(),
        )
        self._timeout_ms = timeout_ms
        self._threads: ProcessLocal[IoThread] = ProcessLocal(
            IoThread(new_core(session=session)), lambda previous: IoThread(new_core(session=previous.unused_session))
        )

    @property
    def session(self) -> Session | None:
        """The current session, which another client can resume. None before the first connection."""
        return self._threads.get().core.session

    @property
    def trouble(self) -> str | None:
        """The reason why the client has no connection, as a timeout error would report it. None while it
        is connected and before the first attempt has failed.
        """
        return self._threads.get().core.trouble()

    def submit(self, value: str, timeout_ms: float | None = None) -> AnswerFuture:
        """Like `request`, but returns a future immediately. Any number of requests may be pending."""
        return self._submit(value, timeout_ms, False, lambda core, future, value: core.request(future, value, timeout_ms))

    def submit_read(
        self, value: str, timeout_ms: float | None = None, anywhere: bool = False, age_ms: float | None = None
    ) -> AnswerFuture:
        """Like `read`, but returns a future immediately."""

        def ask(core: Core, future: AnswerFuture, value: str) -> None:
            if age_ms is None and not anywhere:
                core.request(future, value, timeout_ms, read=True)
            else:
                core.read_from_follower(future, value, timeout_ms, age_ms or 0)

        return self._submit(value, timeout_ms, True, ask)

    def _submit(
        self, value: str, timeout_ms: float | None, is_read: bool, ask: Callable[[Core, AnswerFuture, str], None]
    ) -> AnswerFuture:
        try:
            value = checked(value)
        except DefiniteError as error:
            refused = AnswerFuture(self._threads.get().context, self, error.asked, 0, is_read)
            refused.settle(error)
            return refused
        return self._run(lambda core, future: ask(core, future, value), Asked(0, 0, value), timeout_ms, is_read)

    def request(self, value: str, timeout_ms: float | None = None) -> Answer:
        """Appends `value` to the log and returns the application's response. Raises DefiniteError (not
        executed), UnknownOutcomeError (possibly executed; see `outcome`) or ExecutedError (executed,
        but without a response).
        """
        return self._wait(self.submit(value, timeout_ms))

    def read(
        self, value: str, timeout_ms: float | None = None, anywhere: bool = False, age_ms: float | None = None
    ) -> Answer:
        """Like `request`, for a value that changes no state. If the application handles reads, the value
        is not logged and waits for no disk write. The read is still linearizable: it reflects every
        request that completed before it. Reads can overtake requests in flight. A read is retried until
        its timeout and never has an unknown outcome.

        - anywhere: allows a linearizable follower read. The first server whose application handles
          reads responds, or else the leader.
        - age_ms: allows a follower read that is stale by at most this many milliseconds. Infinity
          accepts any state.
        """
        return self._wait(self.submit_read(value, timeout_ms, anywhere, age_ms))

    def watch(self, value: str, timeout_ms: float | None = None, entry: int = 0) -> Iterator[WatchEvent]:
        """Watches a read and yields each new response until the caller leaves the loop or closes the
        client:

            for event in client.watch("17"):
                print(event.value)

        Any node can serve a watch. A slow consumer skips to the latest response. Raises DefiniteError
        if the first response does not arrive in time. `entry` is the entry of an earlier response; no
        response reflects an older state.
        """
        value = checked(value)
        # After a fork, the connection stays with the parent, and the child resumes with its own.
        while not self._threads.is_closed:
            entry = yield from _watch(self._threads.get(), value, self._limit_ms(timeout_ms), entry)

    def query(self, entry: int, timeout_ms: float | None = None) -> Answer:
        """Returns the value chosen at a log entry, without changing anything."""
        asked = Asked(0, 0, "", entry)
        return self._wait(self._run(lambda core, future: core.query(future, entry, timeout_ms), asked, timeout_ms))

    def outcome(self, error: UnknownOutcomeError, timeout_ms: float | None = None) -> Answer:
        """Resolves an unknown outcome by retrying the request with its original id and number. If it was
        executed, the original response is returned. Otherwise it is executed now. Raises like
        `request`.
        """
        return self.ask_again(error.asked, timeout_ms)

    def ask_again(self, asked: Asked, timeout_ms: float | None = None) -> Answer:
        """Like `outcome`, for an id and number that the caller has stored. The value must be the original
        one.
        """
        return self._wait(self._run(lambda core, future: core.ask_again(future, asked, timeout_ms), asked, timeout_ms))

    def close(self) -> None:
        """Closes the client. Pending requests fail with an unknown outcome if they were sent, and
        definitely otherwise.
        """
        if self._threads.is_closed:
            return
        self._threads.is_closed = True
        if not sys.is_finalizing():
            self._threads.get().close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _limit_ms(self, timeout_ms: float | None) -> float:
        return self._timeout_ms if timeout_ms is None else timeout_ms

    def _run(self, ask: Ask, asked: Asked, timeout_ms: float | None, is_read: bool = False) -> AnswerFuture:
        # No background thread runs during interpreter shutdown.
        if self._threads.is_closed or sys.is_finalizing():
            error = DefiniteError if asked.no == 0 else UnknownOutcomeError
            raise error("closed", CLOSED, asked)
        thread = self._threads.get()
        future = AnswerFuture(thread.context, self, asked, self._limit_ms(timeout_ms), is_read)
        thread.post(partial(_ask, ask, thread.core, future))
        return future

    def _wait(self, future: AnswerFuture) -> Answer:
        if not future.done() and self._threads.get().is_current:
            raise RuntimeError("cannot wait for a response on the client's I/O thread: it would deadlock")
        try:
            answer: Answer = future.result()
            return answer
        finally:
            # Ctrl-C or another signal handler interrupted the wait.
            if not future.done():
                future.cancel()


def _ask(ask: Ask, core: Core, future: AnswerFuture) -> None:
    try:
        ask(core, future)
    except Exception as error:
        future.settle(error)


def _watch(thread: IoThread, value: str, timeout_ms: float, entry: int) -> Generator[WatchEvent, None, int]:
    """Runs a watch until the thread is closed or the process has forked. Returns the last entry."""
    ready = threading.Event()
    # The I/O thread adds the stream.
    opened: list[WatchStream] = []
    deadline = time.monotonic() + timeout_ms / 1000

    def open_stream() -> None:
        opened.append(thread.core.watch(value, timeout_ms, entry, ready.set))
        ready.set()

    def close_stream() -> None:
        for stream in opened:
            thread.core.unwatch(stream)

    def wait(timeout: float) -> bool:
        # Nothing sets `ready` for a greenlet that continues in a forked child.
        return ready.wait(min(timeout, STALL_S)) or thread.is_inherited

    thread.watchers.add(ready)
    try:
        thread.post(open_stream)
        while not thread.is_inherited:
            news = opened[0].take() if opened else None
            if news is not None:
                entry, deadline = news.entry, float("inf")
                yield news
            elif opened and opened[0].error is not None:
                raise opened[0].error
            elif thread.end_reason == CLOSED:
                break
            elif thread.end_reason is not None:
                raise DefiniteError("closed", thread.end_reason, Asked(0, 0, value))
            elif wait_for_io_thread(wait, deadline):
                ready.clear()
            else:
                raise DefiniteError("timeout", STALLED, Asked(0, 0, value))
        return entry
    finally:
        # The caller may also have left the loop, possibly through an exception or Ctrl-C.
        thread.watchers.discard(ready)
        if not sys.is_finalizing():
            thread.post(close_stream)
