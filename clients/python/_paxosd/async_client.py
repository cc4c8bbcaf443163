"""The asyncio client. It runs in the caller's event loop, without a thread."""

import asyncio
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from typing import Any

from .connection import ClusterInfo
from .core import Core, checked
from .credentials import find_credentials
from .errors import Answer, Asked, DefiniteError, Session, UnknownOutcomeError
from .failure_detector import Limits
from .loop_cores import LoopCores
from .messages import parse_servers
from .process import ProcessLocal
from .watch import WatchEvent


class _Waiter:
    """A task that awaits a response."""

    def __init__(self) -> None:
        self.future: asyncio.Future[Answer] = asyncio.get_running_loop().create_future()

    def settle(self, result: Any) -> None:
        if self.future.done():
            return
        if isinstance(result, BaseException):
            self.future.set_exception(result)
        else:
            self.future.set_result(result)

    def may_send(self, asked: Asked) -> bool:
        return True

    def cancelled(self) -> bool:
        return self.future.cancelled()

    def set_running_or_notify_cancel(self) -> bool:
        return not self.future.cancelled()


class AsyncClient:
    """The asyncio counterpart of `Client`, with the same options and errors. It works with any event loop:

        async with AsyncClient("7001,7002,7003") as client:
            answers = await asyncio.gather(*(client.request(value) for value in values))

    Any number of requests may be awaited concurrently. Cancelling a request or its task abandons it; if
    it was sent, it may have been executed. If the event loop is closed, the client resumes its session
    in the next loop that uses it. After a fork, both processes may use it, each with its own session.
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
            servers=parse_servers(servers),
            timeout_ms=timeout_ms,
            limits=Limits(beside_ms, greeting_ms, silence_ms),
            max_in_flight=max_in_flight,
            credentials=find_credentials(credentials),
            cluster_info=ClusterInfo(),
        )
        self._cores = ProcessLocal(LoopCores(new_core, session), lambda _: LoopCores(new_core, None))

    @property
    def session(self) -> Session | None:
        """The current session, which another client can resume. None before the first connection."""
        return self._cores.get().latest.session

    @property
    def trouble(self) -> str | None:
        """The reason why the client has no connection. None while it is connected and before the first
        attempt has failed.
        """
        return self._cores.get().latest.trouble()

    async def request(self, value: str, timeout_ms: float | None = None) -> Answer:
        """Appends `value` to the log and returns the application's response. Raises DefiniteError (not
        executed), UnknownOutcomeError (possibly executed; see `outcome`) or ExecutedError (executed,
        but without a response).
        """
        value = checked(value)
        return await self._run(lambda core, waiter: core.request(waiter, value, timeout_ms), Asked(0, 0, value))

    async def read(
        self, value: str, timeout_ms: float | None = None, anywhere: bool = False, age_ms: float | None = None
    ) -> Answer:
        """Like `request`, for a value that changes no state. See `Client.read`."""
        value = checked(value)
        is_leaders = age_ms is None and not anywhere
        age = age_ms or 0

        def ask(core: Core, waiter: _Waiter) -> None:
            if is_leaders:
                core.request(waiter, value, timeout_ms, read=True)
            else:
                core.read_from_follower(waiter, value, timeout_ms, age)

        return await self._run(ask, Asked(0, 0, value))

    async def watch(self, value: str, timeout_ms: float | None = None, entry: int = 0) -> AsyncIterator[WatchEvent]:
        """Yields each new response to a read, like `Client.watch`: `async for event in
        client.watch("17")`.
        """
        value = checked(value)
        # After a fork, the connection stays with the parent, and the child resumes with its own.
        while not self._cores.is_closed:
            cores, ready = self._cores.get(), asyncio.Event()
            core = cores.of_running_loop()
            stream = core.watch(value, timeout_ms, entry, ready.set)
            try:
                while not cores.is_inherited:
                    news = stream.take()
                    if news is not None:
                        entry = news.entry
                        yield news
                    elif stream.error is not None:
                        raise stream.error
                    elif stream.closed:
                        return
                    else:
                        await cores.wait(asyncio.ensure_future(ready.wait()))
                        ready.clear()
            finally:
                if not cores.is_inherited:
                    core.unwatch(stream)

    async def query(self, entry: int, timeout_ms: float | None = None) -> Answer:
        """Returns the value chosen at a log entry, without changing anything."""
        return await self._run(lambda core, waiter: core.query(waiter, entry, timeout_ms), Asked(0, 0, "", entry))

    async def outcome(self, error: UnknownOutcomeError, timeout_ms: float | None = None) -> Answer:
        """Resolves an unknown outcome by retrying the request with its original id and number. If it was
        executed, the original response is returned. Otherwise it is executed now. Raises like
        `request`.
        """
        return await self.ask_again(error.asked, timeout_ms)

    async def ask_again(self, asked: Asked, timeout_ms: float | None = None) -> Answer:
        """Like `outcome`, for an id and number that the caller has stored. The value must be the original
        one.
        """
        return await self._run(lambda core, waiter: core.ask_again(waiter, asked, timeout_ms), asked)

    async def close(self) -> None:
        """Closes the client. Pending requests fail with an unknown outcome if they were sent, and
        definitely otherwise.
        """
        self._cores.is_closed = True
        self._cores.get().close()
        # Let the loop finish cancelling the connection attempts.
        await asyncio.sleep(0)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def _run(self, ask: Callable[[Core, _Waiter], None], asked: Asked) -> Answer:
        if self._cores.is_closed:
            error = DefiniteError if asked.no == 0 else UnknownOutcomeError
            raise error("closed", "the client was closed", asked)
        cores, waiter = self._cores.get(), _Waiter()
        core = cores.of_running_loop()
        ask(core, waiter)
        try:
            return await cores.wait(waiter.future)
        except asyncio.CancelledError:
            if not cores.is_inherited:
                core.give_up(waiter)
            raise
