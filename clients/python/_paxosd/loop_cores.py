"""The state of an asyncio client in one process."""

import asyncio
import threading
from collections.abc import Callable
from typing import Any

from .core import Core
from .errors import Session
from .process import current_process


class LoopCores:
    """Connections and timers belong to one event loop, so each loop has its own core."""

    def __init__(self, new_core: Callable[..., Core], session: Session | None) -> None:
        self._new_core = new_core
        # The most recently used core.
        self.latest = new_core(session=session)
        self.is_ended = False
        self._cores: dict[asyncio.AbstractEventLoop, Core] = {}
        self._awaited: set[asyncio.Future[Any]] = set()
        self._lock = threading.Lock()
        self._process = current_process()
        self._process.resources.add(self)

    @property
    def is_inherited(self) -> bool:
        return self._process is not current_process()

    def of_running_loop(self) -> Core:
        loop = asyncio.get_running_loop()
        # Other threads may run their own loops.
        with self._lock:
            if loop not in self._cores:
                self._cores[loop] = self._next_core()
            self.latest = self._cores[loop]
            return self.latest

    def _next_core(self) -> Core:
        """Returns a core for a new loop. It resumes the session of a closed loop, if there is one."""
        if not self._cores:
            return self.latest
        ended = [self._cores.pop(old) for old in list(self._cores) if old.is_closed()]
        for old in ended:
            old.abandon()
        return self._new_core(session=ended[0].session if ended else None)

    async def wait[T](self, future: asyncio.Future[T]) -> T:
        """Awaits a future. In a forked child it is cancelled, because the response goes to the parent."""
        self._awaited.add(future)
        try:
            return await future
        finally:
            self._awaited.discard(future)

    def close(self) -> None:
        """Like `release`, but closes the core of the running loop immediately."""
        core = self._cores.get(asyncio.get_running_loop())
        if core is not None:
            core.close()
        self.release()

    def release(self) -> None:
        self.is_ended = True
        for loop, core in list(self._cores.items()):
            try:
                loop.call_soon_threadsafe(core.close)
            except RuntimeError:
                core.abandon()  # the loop is closed

    def disown(self) -> None:
        for future in list(self._awaited):
            try:
                future.cancel()
            except RuntimeError:
                pass  # its loop is closed, or belongs to a thread of the parent
