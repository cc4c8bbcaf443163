"""An event loop that the rest of the program cannot see.

asyncio records the running loop per native thread. gevent and eventlet run all threads as greenlets on one
native thread, where a running loop would prevent every other from starting, and would make Django refuse
database queries. This loop is therefore recorded as running only between two waits for I/O.
"""

import asyncio
import selectors
import sys
from collections.abc import Callable, Mapping
from typing import Any

from .process import current_process


class Forked(BaseException):
    """Ends a loop in a forked child. Unlike a native thread, a greenlet continues there."""


class _ThreadState:
    """The state of asyncio in this native thread that is currently not installed."""

    def __init__(self) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._hooks = sys.get_asyncgen_hooks()

    def swap(self) -> None:
        """Exchanges the state of the private loop with that of the program."""
        loop, hooks = asyncio._get_running_loop(), sys.get_asyncgen_hooks()
        asyncio._set_running_loop(self._loop)
        sys.set_asyncgen_hooks(*self._hooks)
        self._loop, self._hooks = loop, hooks


class _Selector(selectors.BaseSelector):
    """The default selector, which calls `before` and `after` around each wait."""

    def __init__(self, before: Callable[[], None], after: Callable[[], None]) -> None:
        self._inner = selectors.DefaultSelector()
        self._before = before
        self._after = after

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._before()
        try:
            return self._inner.select(timeout)
        finally:
            self._after()

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        return self._inner.register(fileobj, events, data)

    def unregister(self, fileobj: Any) -> selectors.SelectorKey:
        return self._inner.unregister(fileobj)

    def get_map(self) -> Mapping[Any, selectors.SelectorKey]:
        return self._inner.get_map()

    def close(self) -> None:
        self._inner.close()


class PrivateLoop(asyncio.SelectorEventLoop):
    """Its callbacks must not block, because gevent would run the program while the loop is visible."""

    def __init__(self) -> None:
        self._process = current_process()
        self._other_state = _ThreadState()
        super().__init__(_Selector(self._other_state.swap, self._resume))

    def _resume(self) -> None:
        self._other_state.swap()
        if self._process is not current_process():
            raise Forked()

    def run_forever(self) -> None:
        self._other_state.swap()
        try:
            super().run_forever()
        finally:
            self._other_state.swap()

    def close(self) -> None:
        # A forked child shares the selector's registrations with its parent.
        if self._process is current_process():
            super().close()
