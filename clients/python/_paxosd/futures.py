"""Futures of responses. User callbacks never run on the client's I/O thread, where a request would
deadlock.
"""

import logging
import os
import queue
import threading
from concurrent.futures import Future
from typing import Any, Callable, Optional, Protocol, Set, Tuple

from .errors import Answer

Callback = Callable[["Future[Answer]"], object]


class Waiter(Protocol):
    """A thread or task that waits for a response."""

    def settle(self, result: Any) -> None:
        """Completes the wait with a response or an error, at most once."""

    def cancelled(self) -> bool:
        """Whether the caller has cancelled the request."""

    def set_running_or_notify_cancel(self) -> bool:
        """Notifies the waiters of a cancelled future."""


# Held while a future is settled and during a fork, so that the child inherits no locked future.
_settling = threading.Lock()


def _reset_after_fork() -> None:
    global _settling
    _settling = threading.Lock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=lambda: _settling.acquire(), after_in_parent=lambda: _settling.release(), after_in_child=_reset_after_fork
    )


class Callbacks:
    """Runs done callbacks sequentially on a thread that starts with the first one."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._queue: "queue.SimpleQueue[Optional[Tuple[Callback, Future[Answer]]]]" = queue.SimpleQueue()
        self._thread: Optional[threading.Thread] = None
        self._stopped = False

    def run(self, callback: Callback, future: "Future[Answer]") -> None:
        with self._lock:
            if not self._stopped:
                if self._thread is None:
                    self._thread = threading.Thread(target=self._work, name="paxosd-callbacks", daemon=True)
                    self._thread.start()
                return self._queue.put((callback, future))
        _call(callback, future)

    def stop(self) -> None:
        """Waits until all callbacks have run, unless it is called from one of them."""
        with self._lock:
            self._stopped = True
            thread = self._thread
        self._queue.put(None)
        if thread is not None and thread is not threading.current_thread():
            thread.join()

    def _work(self) -> None:
        for callback, future in iter(self._queue.get, None):
            _call(callback, future)


def _call(callback: Callback, future: "Future[Answer]") -> None:
    try:
        callback(future)
    except Exception:
        logging.getLogger("concurrent.futures").exception("exception calling callback for %r", future)


class FutureContext:
    """State shared by the futures of one client."""

    def __init__(self, on_cancel: Callable[["AnswerFuture"], None]) -> None:
        self.on_cancel = on_cancel
        self.callbacks = Callbacks()
        self.unanswered: Set["AnswerFuture"] = set()


class AnswerFuture(Future):  # type: ignore[type-arg]
    """The future of a response. Its done callbacks may make blocking requests."""

    def __init__(self, context: "FutureContext") -> None:
        super().__init__()
        self._callbacks: Optional[Callbacks] = context.callbacks
        self._on_cancel = context.on_cancel
        self._unanswered = context.unanswered
        self._unanswered.add(self)

    def add_done_callback(self, fn: Callback) -> None:
        if self.done():
            super().add_done_callback(fn)
        else:
            super().add_done_callback(lambda _: self._run_later(fn))

    def _run_later(self, fn: Callback) -> None:
        if self._callbacks is not None:
            self._callbacks.run(fn, self)

    def cancel(self) -> bool:
        """Cancels the request. If it was sent, it may have been executed or may still be."""
        was_done = self.done()
        is_cancelled = super().cancel()
        if is_cancelled and not was_done:
            self._unanswered.discard(self)
            self._on_cancel(self)
        return is_cancelled

    def detach(self) -> None:
        """Cancels the future in a forked child, without running its callbacks. The response goes to the
        parent.
        """
        self._callbacks = None
        if super().cancel():
            self.set_running_or_notify_cancel()

    def settle(self, result: Any) -> None:
        """Completes the future with a response or an error, at most once, unless it was cancelled."""
        self._unanswered.discard(self)
        with _settling:
            if not self.set_running_or_notify_cancel():
                return
            if isinstance(result, BaseException):
                self.set_exception(result)
            else:
                self.set_result(result)
