"""Futures of responses. User callbacks never run on the client's I/O thread, where a request would
deadlock.
"""

import logging
import threading
import time
from collections import deque
from collections.abc import Callable
from concurrent.futures import CancelledError, Future
from typing import Any, Protocol

from .errors import Answer, Asked, request_error
from .process import current_process

Callback = Callable[["Future[Answer]"], object]

# How long after a timeout a caller still waits for the I/O thread, whose error has the more precise cause.
STALL_S = 1.0
# STALL_S is counted in steps, so that a suspension of the whole process uses up only one of them.
STALL_STEPS = 10
# Locks reject very long timeouts.
LONGEST_WAIT_S = 3600.0
STALLED = (
    "the client's I/O thread did not run within the timeout; check that the program lets threads run, "
    "and that no finalizer blocks"
)


class Waiter(Protocol):
    """A thread or task that waits for a response."""

    def settle(self, result: Any) -> None:
        """Completes the wait with a response or an error, at most once."""

    def may_send(self, asked: Asked) -> bool:
        """Records the number under which the request is about to be sent, unless the wait has ended."""

    def cancelled(self) -> bool:
        """Whether the caller has cancelled the request."""

    def set_running_or_notify_cancel(self) -> bool:
        """Notifies the waiters of a cancelled future."""


def wait_for_io_thread(wait: Callable[[float], bool], deadline: float) -> bool:
    """Repeats `wait` until it succeeds. Returns False at STALL_S after `deadline`, a monotonic time."""
    while time.monotonic() < deadline:
        if wait(max(0, min(deadline - time.monotonic(), LONGEST_WAIT_S))):
            return True
    return any(wait(STALL_S / STALL_STEPS) for _ in range(STALL_STEPS))


class Callbacks:
    """Runs done callbacks sequentially on a thread that starts with the first one."""

    def __init__(self) -> None:
        self._process = current_process()
        # Reentrant, because signal handlers and finalizers also cancel requests and close the client.
        self._changed = threading.Condition(threading.RLock())
        self._queue: deque[tuple[Callback, Future[Answer]]] = deque()
        self._thread: threading.Thread | None = None
        self._is_started = False
        self._stopped = False

    def start(self) -> None:
        """Starts the thread. That blocks, so the I/O thread must not do it."""
        with self._changed:
            if self._stopped or self._is_started:
                return
            self._is_started = True
        thread = threading.Thread(target=self._work, name="paxosd-callbacks", daemon=True)
        try:
            thread.start()
        except RuntimeError:
            self._is_started = False
            raise
        self._thread = thread

    def run(self, callback: Callback, future: Future[Answer]) -> None:
        if self._process is not current_process():
            return  # the parent runs it
        with self._changed:
            if not self._stopped:
                self._queue.append((callback, future))
                return self._changed.notify()
        _call(callback, future)

    def stop(self) -> None:
        """Ends the thread after the callbacks that are queued."""
        with self._changed:
            self._stopped = True
            self._changed.notify()

    def join(self) -> None:
        """Waits until all callbacks have run, unless it is called from one of them."""
        if self._thread is not None and self._thread is not threading.current_thread():
            self._thread.join()

    def _work(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._queue or self._stopped)
            # Under gevent, this thread also continues in a forked child.
            if not self._queue or self._process is not current_process():
                return
            _call(*self._queue.popleft())


def _call(callback: Callback, future: Future[Answer]) -> None:
    try:
        callback(future)
    except Exception:
        logging.getLogger("concurrent.futures").exception("exception calling callback for %r", future)


class FutureContext:
    """State shared by the futures of one client in one process."""

    def __init__(self, on_cancel: Callable[[AnswerFuture], None]) -> None:
        self.on_cancel = on_cancel
        self.callbacks = Callbacks()
        self.unanswered: set[AnswerFuture] = set()


class AnswerFuture(Future):  # type: ignore[type-arg]
    """The future of a response. Its done callbacks may make blocking requests."""

    def __init__(self, context: FutureContext, client: object, asked: Asked, timeout_ms: float, is_read: bool) -> None:
        super().__init__()
        self._context = context
        # A pending request keeps its client from being released.
        self._client = client
        self._asked = asked
        self._is_read = is_read
        self._deadline = time.monotonic() + timeout_ms / 1000
        # Whether a thread has taken the right to complete the future. Guarded by `_condition`.
        self._is_claimed = False
        context.unanswered.add(self)

    def done(self) -> bool:
        # In a forked child, this cancels the future.
        current_process()
        return super().done()

    def result(self, timeout: float | None = None) -> Any:
        self._enforce_deadline(timeout)
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._enforce_deadline(timeout)
        return super().exception(timeout)

    def _enforce_deadline(self, timeout: float | None) -> None:
        """Waits for the result and fails the request if none arrives, unless `timeout` would end first."""
        if self.done():
            return
        if timeout is not None and timeout < max(0, self._deadline - time.monotonic()) + STALL_S:
            return
        if not wait_for_io_thread(self._wait, self._deadline):
            self.fail("timeout", STALLED)

    def _wait(self, timeout: float) -> bool:
        with self._condition:
            return self._condition.wait_for(super().done, timeout)

    def add_done_callback(self, fn: Callback) -> None:
        if self.done():
            super().add_done_callback(fn)
        else:
            self._context.callbacks.start()
            super().add_done_callback(lambda _: self._context.callbacks.run(fn, self))

    def cancel(self) -> bool:
        """Cancels the request. If it was sent, it may have been executed or may still be."""
        was_done = self.done()
        is_cancelled = super().cancel()
        if is_cancelled and not was_done:
            self._context.on_cancel(self)
            self._forget()
        return is_cancelled

    def detach(self) -> None:
        """Cancels the future in a forked child, without running its callbacks. The response goes to the
        parent.
        """
        if self._condition.acquire(blocking=False):
            self._condition.release()
        else:
            # A thread of the parent held the lock during the fork.
            self._condition = threading.Condition()
        if super().cancel():
            self.set_running_or_notify_cancel()
        elif self.running():
            self.set_exception(CancelledError())
        self._forget()

    def may_send(self, asked: Asked) -> bool:
        with self._condition:
            if not self._is_claimed:
                self._asked = asked
            return not self._is_claimed

    def set_running_or_notify_cancel(self) -> bool:
        with self._condition:
            if self._is_claimed:
                return False
            self._is_claimed = True
            return super().set_running_or_notify_cancel()

    def fail(self, code: str, text: str) -> None:
        """Fails the request without the I/O thread. One that has no number yet will never be sent, because
        `may_send` refuses it from now on.
        """
        if self.set_running_or_notify_cancel():
            certainty = "definite" if self._is_read or self._asked.no == 0 else "unknown"
            self.set_exception(request_error(certainty, code, text, self._asked))
        self._forget()

    def settle(self, result: Any) -> None:
        """Completes the future with a response or an error, at most once, unless it was cancelled."""
        if self.set_running_or_notify_cancel():
            if isinstance(result, BaseException):
                self.set_exception(result)
            else:
                self.set_result(result)
        self._forget()

    def _forget(self) -> None:
        self._context.unanswered.discard(self)
        self._client = None
