"""The blocking, thread-safe client. A background thread performs the I/O."""

import asyncio
import os
import selectors
import sys
import threading
import weakref
from concurrent.futures import Future
from functools import partial
from typing import Any, Callable, Iterator, List, Optional, Sequence, Union

from .connection import open_sockets
from .core import Core, checked
from .credentials import find_credentials
from .errors import Answer, Asked, DefiniteError, Session, UnknownOutcomeError
from .failure_detector import Limits
from .futures import AnswerFuture, FutureContext
from .messages import parse_servers
from .watch import News, WatchStream


class Client:
    """A client of a cluster. It finds the leader, keeps one session across reconnections, and retries with
    the same request number until the timeout, so that each request is executed at most once. Any thread
    or done callback may use it. After a fork, both processes may use it, each with its own session.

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
        servers: Union[str, Sequence[str]],
        session: Optional[Session] = None,
        timeout_ms: float = 10_000,
        greeting_ms: float = 2000,
        silence_ms: float = 3000,
        max_in_flight: int = 64,
        beside_ms: float = 200,
        credentials: Optional[str] = None,
    ) -> None:
        limits = Limits(beside_ms, greeting_ms, silence_ms)
        self._new_core = partial(
            Core,
            parse_servers(servers),
            timeout_ms=timeout_ms,
            limits=limits,
            credentials=find_credentials(credentials),
        )
        self._max_in_flight = max_in_flight
        self._closed = False
        self._begin(session)
        _clients.add(self)

    def _begin(self, session: Optional[Session]) -> None:
        """Initializes the state that cannot be shared with another process."""
        # Reentrant, because a signal handler may submit a request while its thread holds the lock.
        self._lock = threading.RLock()
        self._core = self._new_core(session=session, max_in_flight=self._max_in_flight)
        self._context = FutureContext(self._give_up)
        self._selector: Optional[selectors.BaseSelector] = None
        self._loop: Optional[asyncio.AbstractEventLoop] = None
        self._thread: Optional[threading.Thread] = None

    def _reset_after_fork(self) -> None:
        """Resets the client in a forked child. The thread, connection and session stay with the parent."""
        _inherited_loops.append((self._loop, self._core))
        if self._selector is not None:
            self._selector.close()
        for future in list(self._context.unanswered):
            future.detach()
        self._begin(None)

    @property
    def session(self) -> Optional[Session]:
        """The current session, which another client can resume. None before the first connection."""
        return self._core.session

    @property
    def trouble(self) -> Optional[str]:
        """The reason why the client has no connection, as a timeout error would report it. None while it
        is connected and before the first attempt has failed.
        """
        return self._core.trouble()

    def submit(self, value: str, timeout_ms: Optional[float] = None) -> AnswerFuture:
        """Like `request`, but returns a future immediately. Any number of requests may be pending."""
        return self._submit(value, lambda future, value: self._core.request(future, value, timeout_ms))

    def submit_read(
        self, value: str, timeout_ms: Optional[float] = None, anywhere: bool = False, age_ms: Optional[float] = None
    ) -> AnswerFuture:
        """Like `read`, but returns a future immediately."""
        if age_ms is None and not anywhere:
            return self._submit(value, lambda future, value: self._core.request(future, value, timeout_ms, True))
        age = age_ms or 0
        return self._submit(value, lambda future, value: self._core.read_from_follower(future, value, timeout_ms, age))

    def _submit(self, value: str, ask: Callable[[AnswerFuture, str], None]) -> AnswerFuture:
        try:
            value = checked(value)
        except DefiniteError as error:
            refused = AnswerFuture(self._context)
            refused.settle(error)
            return refused
        return self._run(lambda future: ask(future, value), Asked(0, 0, value))

    def request(self, value: str, timeout_ms: Optional[float] = None) -> Answer:
        """Appends `value` to the log and returns the application's response. Raises DefiniteError (not
        executed), UnknownOutcomeError (possibly executed; see `outcome`) or ExecutedError (executed,
        but without a response).
        """
        return self._wait(self.submit(value, timeout_ms))

    def read(
        self, value: str, timeout_ms: Optional[float] = None, anywhere: bool = False, age_ms: Optional[float] = None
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

    def watch(self, value: str, timeout_ms: Optional[float] = None, entry: int = 0) -> Iterator[News]:
        """Watches a read and yields each new response until the caller leaves the loop or closes the
        client:

            for event in client.watch("17"):
                print(event.value)

        Any node can serve a watch. A slow consumer skips to the latest response. Raises DefiniteError
        if the first response does not arrive in time. `entry` is the entry of an earlier response; no
        response reflects an older state.
        """
        value = checked(value)
        core: Optional[Core] = None
        ready = threading.Event()
        opening: "Future[WatchStream]" = Future()
        while not self._closed:
            if core is not self._core:
                # On the first iteration, and after a fork, because connections stay with the parent.
                core, ready = self._core, threading.Event()
                opening = self._open_watch(value, timeout_ms, entry, ready.set)
            try:
                stream = opening.result()
                news = stream.take()
                if news is not None:
                    entry = news.entry
                    yield news
                elif stream.error is not None:
                    raise stream.error
                elif stream.closed:
                    return
                else:
                    ready.wait()
                    ready.clear()
            except BaseException:
                # The caller left the loop, possibly through an exception or Ctrl-C.
                self._end_watch(core, opening)
                raise

    def _open_watch(
        self, value: str, timeout_ms: Optional[float], entry: int, wake: Callable[[], None]
    ) -> "Future[WatchStream]":
        opening: "Future[WatchStream]" = Future()
        with self._lock:
            loop = self._loop or self._start()
            loop.call_soon_threadsafe(lambda: opening.set_result(self._core.watch(value, timeout_ms, entry, wake)))
        return opening

    def _end_watch(self, core: Optional[Core], opening: "Future[WatchStream]") -> None:
        with self._lock:
            if not self._closed and core is self._core and self._loop is not None:
                self._loop.call_soon_threadsafe(lambda: self._core.unwatch(opening.result()))

    def query(self, entry: int, timeout_ms: Optional[float] = None) -> Answer:
        """Returns the value chosen at a log entry, without changing anything."""
        asked = Asked(0, 0, "", entry)
        return self._wait(self._run(lambda future: self._core.query(future, entry, timeout_ms), asked))

    def outcome(self, error: UnknownOutcomeError, timeout_ms: Optional[float] = None) -> Answer:
        """Resolves an unknown outcome by retrying the request with its original id and number. If it was
        executed, the original response is returned. Otherwise it is executed now. Raises like
        `request`.
        """
        return self.ask_again(error.asked, timeout_ms)

    def ask_again(self, asked: Asked, timeout_ms: Optional[float] = None) -> Answer:
        """Like `outcome`, for an id and number that the caller has stored. The value must be the original
        one.
        """
        return self._wait(self._run(lambda future: self._core.ask_again(future, asked, timeout_ms), asked))

    def close(self) -> None:
        """Closes the client. Pending requests fail with an unknown outcome if they were sent, and
        definitely otherwise.
        """
        with self._lock:
            if self._closed:
                return
            self._closed = True
        if self._loop is None or self._thread is None or sys.is_finalizing():
            return
        if threading.current_thread() is self._thread:
            # Called from a finalizer on the client's own thread, which cannot join itself.
            self._core.close()
            self._loop.call_soon(self._loop.stop)
            return
        asyncio.run_coroutine_threadsafe(self._close_core(), self._loop).result()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()
        self._context.callbacks.stop()

    async def _close_core(self) -> None:
        self._core.close()
        # Connection attempts must finish before the loop stops.
        others = [task for task in asyncio.all_tasks() if task is not asyncio.current_task()]
        await asyncio.gather(*others, return_exceptions=True)

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _run(self, ask: Callable[[AnswerFuture], None], asked: Asked) -> AnswerFuture:
        with self._lock:
            # No background thread runs during interpreter shutdown.
            if self._closed or sys.is_finalizing():
                error = DefiniteError if asked.no == 0 else UnknownOutcomeError
                raise error("closed", "the client was closed", asked)
            loop = self._loop or self._start()
            future = AnswerFuture(self._context)
            loop.call_soon_threadsafe(_ask, ask, future)
        return future

    def _start(self) -> asyncio.AbstractEventLoop:
        """Starts the thread at the first request, because many programs fork before that."""
        self._selector = selectors.DefaultSelector()
        self._loop = asyncio.SelectorEventLoop(self._selector)
        self._thread = threading.Thread(target=self._loop.run_forever, name="paxosd-client", daemon=True)
        self._thread.start()
        return self._loop

    def _wait(self, future: AnswerFuture) -> Answer:
        if threading.current_thread() is self._thread:
            raise RuntimeError("cannot wait for a response on the client's I/O thread: it would deadlock")
        try:
            answer: Answer = future.result()
            return answer
        finally:
            # Ctrl-C or another signal handler interrupted the wait.
            if not future.done():
                future.cancel()

    def _give_up(self, future: AnswerFuture) -> None:
        with self._lock:
            if not self._closed and self._loop is not None:
                self._loop.call_soon_threadsafe(self._core.give_up, future)


def _ask(ask: Callable[[AnswerFuture], None], future: AnswerFuture) -> None:
    try:
        ask(future)
    except Exception as error:
        future.settle(error)


_clients: "weakref.WeakSet[Client]" = weakref.WeakSet()
# Event loops inherited from the parent process. Closing one here would also affect the parent.
_inherited_loops: List[Any] = []


def _reset_after_fork() -> None:
    """Runs first in a forked child, where only the forking thread exists."""
    for own in open_sockets:
        own.close()
    open_sockets.clear()
    for client in list(_clients):
        client._reset_after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_reset_after_fork)
