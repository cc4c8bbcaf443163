"""The background thread of a blocking client in one process.

Callers post jobs, which the thread runs in order on its event loop. However the thread ends, it fails the
calls that are still pending. No lock is taken, because signal handlers and finalizers also make calls.
"""

import asyncio
import itertools
import threading
from collections import deque
from collections.abc import Callable

from .core import Core
from .errors import Session
from .futures import STALL_S, AnswerFuture, FutureContext
from .monkey_patching import check_monkey_patching, release_hub, threads_are_greenlets
from .private_loop import Forked, PrivateLoop
from .process import current_process

CLOSED = "the client was closed"


class _WakeUp:
    """A scheduled run of the jobs. Until it begins, it also covers the jobs that are posted later."""

    has_begun = False


class IoThread:
    """Runs a `Core`. The thread starts with the first job, because many programs fork before that."""

    def __init__(self, core: Core) -> None:
        self.core = core
        self.context = FutureContext(self._give_up)
        # The events on which watches wait.
        self.watchers: set[threading.Event] = set()
        # Why the thread has ended, once it has.
        self.end_reason: str | None = None
        self._process = current_process()
        self._process.resources.add(self)
        self._is_released = False
        self._is_native = not threads_are_greenlets()
        self._jobs: deque[Callable[[], object]] = deque()
        self._wake_up: _WakeUp | None = None
        self._posted = itertools.count()
        self._loop: PrivateLoop | None = None
        self._thread: threading.Thread | None = None

    @property
    def is_ended(self) -> bool:
        # After monkey patching, the earlier locks would block all greenlets, and a native thread cannot
        # reliably wake one.
        is_outdated = self._is_native and threads_are_greenlets()
        return self._is_released or self.end_reason is not None or is_outdated

    @property
    def unused_session(self) -> Session | None:
        """The session that the client was to resume, if no job has used it."""
        return self.core.session if self._thread is None and not self.is_inherited else None

    @property
    def is_inherited(self) -> bool:
        return self._process is not current_process()

    @property
    def is_current(self) -> bool:
        """Whether the caller runs on this thread."""
        return threading.current_thread() is self._thread

    def post(self, job: Callable[[], object]) -> None:
        """Runs `job` on the thread. If that has ended, the pending calls fail instead."""
        if self.is_inherited:
            return
        self._jobs.append(job)
        if self.end_reason is not None:
            self._end(self.end_reason)
        elif next(self._posted) == 0:
            self._start()
        elif self._loop is not None:
            self._wake(self._loop)

    def _wake(self, loop: PrivateLoop) -> None:
        last = self._wake_up
        if last is not None and not last.has_begun:
            return
        wake_up = _WakeUp()
        try:
            loop.call_soon_threadsafe(self._run_jobs, wake_up)
        except RuntimeError:
            return  # the thread has closed the loop, and is about to call `_end`
        # Recorded only now, because a signal handler may raise before it is scheduled.
        self._wake_up = wake_up

    def release(self) -> None:
        self._is_released = True
        if next(self._posted) == 0:
            self._end(CLOSED)
        else:
            self.post(self._close_core)

    def close(self) -> None:
        """Like `release`, but waits for the thread and the done callbacks."""
        self.release()
        # A finalizer may close the client on this thread, which cannot join itself.
        if self.is_current:
            return
        if self._thread is not None and self._thread.is_alive():
            self._thread.join(STALL_S)
        self._end(CLOSED)
        self.context.callbacks.join()

    def disown(self) -> None:
        for future in list(self.context.unanswered):
            future.detach()

    def _give_up(self, future: AnswerFuture) -> None:
        self.post(lambda: self.core.give_up(future))

    def _start(self) -> None:
        try:
            check_monkey_patching()
            self._thread = threading.Thread(target=self._run, name="paxosd-client", daemon=True)
            self._thread.start()
        except RuntimeError as error:
            self._end(f"cannot start the client's I/O thread: {error}")
        except BaseException:
            # A signal handler has raised. The thread may or may not run, so the client needs a new one.
            self.release()
            self._end("the start of the client's I/O thread was interrupted")
            raise

    def _run(self) -> None:
        reason = CLOSED
        try:
            if not self.is_inherited:
                self._run_loop()
        except Forked:
            pass
        except BaseException as error:
            reason = f"the client's I/O thread failed: {error!r}"
        if not self.is_inherited:
            self.core.abandon()
            self._end(reason)
            release_hub()

    def _run_loop(self) -> None:
        # gevent binds a selector to the native thread that creates it.
        loop = PrivateLoop()
        try:
            loop.call_soon(self._run_jobs, _WakeUp())
            self._loop = loop
            loop.run_forever()
        finally:
            loop.close()

    def _run_jobs(self, wake_up: _WakeUp) -> None:
        wake_up.has_begun = True
        # Later jobs have their own wake-up, so that a busy caller cannot starve the connections.
        for _ in range(len(self._jobs)):
            job = self._jobs.popleft()
            if not self.core.closed:
                job()

    def _close_core(self) -> None:
        self.core.close()
        loop = asyncio.get_running_loop()
        # Cancelled connection attempts must finish before the loop stops.
        tasks = asyncio.gather(loop.create_task(asyncio.sleep(0)), *asyncio.all_tasks(), return_exceptions=True)
        tasks.add_done_callback(lambda _: loop.stop())

    def _end(self, reason: str) -> None:
        self.end_reason = self.end_reason or reason
        for future in list(self.context.unanswered):
            future.fail("closed", self.end_reason)
        for ready in list(self.watchers):
            ready.set()
        self.context.callbacks.stop()
