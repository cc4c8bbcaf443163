"""Runs an application's handlers in a unit test (docs/reference/sqlite-adapter.md, "Test driver")."""

import json
from typing import Any, Literal, NamedTuple, NoReturn, Self

from .app import EMPTY_DATABASE, AppHandler, Handlers, LaterHandler, Transaction, execute
from .messages import LOG_RESPONSE, MAX_VALUE_COST, decode_line, encode_line, value_cost, well_formed
from .sqlite_app import BoundApp, SqliteApp

# 2030-01-01 00:00 UTC.
_DEFAULT_TIME_MS = 1_893_456_000_000

# The session of all requests.
_SESSION = 65_537

# Ends an alarm that keeps scheduling itself for the same moment.
_MAX_DELIVERIES_AT_ONE_TIME = 100_000

_OUTCOMES = ("done", "refused", "unknown")


class PendingAlarm(NamedTuple):
    value: str
    at_ms: int


class PendingCall(NamedTuple):
    name: str
    value: str
    # 0 if the call has no deadline.
    until_ms: int


class TestDriver:
    """Takes the place of a node: it numbers the entries, and keeps the clock and the pending alarms and calls.
    Any exception of a handler other than AppError is raised by the method that has caused it.

    app: a `SqliteApp`, which gets a new database in memory, or the `handle` of any other application.

    read, later: the other handlers of an application that is not a `SqliteApp`.

    time_ms: the initial time, in milliseconds since the Unix epoch. Default: 2030-01-01 00:00 UTC.
    """

    # pytest must not collect this class.
    __test__ = False

    def __init__(
        self,
        app: SqliteApp | AppHandler,
        *,
        read: AppHandler | None = None,
        later: LaterHandler | None = None,
        time_ms: int = _DEFAULT_TIME_MS,
    ) -> None:
        if not isinstance(time_ms, int) or time_ms <= 0:
            raise ValueError(f"time_ms must be a positive whole number of milliseconds, not {time_ms!r}")
        self._time_ms = time_ms
        # The time of each alarm by its value, in the order of scheduling.
        self._alarms: dict[str, int] = {}
        self._calls: list[PendingCall] = []
        self._next_entry = 1
        self._requests = 0
        self._bound = None
        if not isinstance(app, SqliteApp):
            self._handlers = Handlers(app, read, later=later, on_failure=_reraise)
            return
        if read or later:
            raise TypeError("a SqliteApp has its own handlers; pass `read` and `later` to it")
        self._bound = bound = BoundApp(app, None)
        transaction = Transaction(bound.database)
        self._handlers = Handlers(bound.handle, bound.read, later=bound.later, transaction=transaction, on_failure=_reraise)
        # Like a node, this begins with a commit.
        bound.database.token()
        self._execute({"commit": EMPTY_DATABASE})

    @property
    def time_ms(self) -> int:
        return self._time_ms

    @property
    def alarms(self) -> list[PendingAlarm]:
        """The pending alarms, earliest first."""
        return sorted((PendingAlarm(*each) for each in self._alarms.items()), key=lambda alarm: alarm.at_ms)

    @property
    def calls(self) -> list[PendingCall]:
        """The pending calls, oldest first."""
        return list(self._calls)

    def request(self, value: str) -> str:
        """Executes a write and any alarms that are then due, and returns the response."""
        response = self._deliver(self._client_fields(value))
        self.advance(0)
        return response

    def read(self, value: str) -> str:
        """Executes a read. Without a `read` handler it is a write, as in a cluster."""
        if self._handlers.read is None:
            return self.request(value)
        return str(self._execute({**self._client_fields(value), "read": True}).get("value", ""))

    def advance(self, ms: int) -> None:
        """Moves the clock. Each alarm fires at its time, and a call that passes its deadline is "unknown"."""
        if not isinstance(ms, int) or ms < 0:
            raise ValueError(f"the clock advances by a whole number of milliseconds, not by {ms!r}")
        until_ms = self._time_ms + ms
        at_one_time = 0
        while (due := self._earliest()) is not None and _time_of(due) <= until_ms:
            at_one_time = 1 if _time_of(due) > self._time_ms else at_one_time + 1
            if at_one_time > _MAX_DELIVERIES_AT_ONE_TIME:
                raise RuntimeError(f'the alarm "{due.value}" fires endlessly; schedule it after request.time_ms')
            self._time_ms = max(self._time_ms, _time_of(due))
            if isinstance(due, PendingCall):
                self._complete(due, "unknown", "")
            else:
                del self._alarms[due.value]
                self._deliver({"value": due.value, "later": True})
        self._time_ms = until_ms

    def finish(self, call: str | PendingCall, outcome: Literal["done", "refused", "unknown"] = "done", answer: str = "") -> None:
        """Delivers the result of an element of `calls`, or of the oldest pending call with this name."""
        if outcome not in _OUTCOMES:
            raise ValueError(f"an outcome is one of {', '.join(_OUTCOMES)}")
        pending = next((each for each in self._calls if call in (each, each.name)), None)
        if pending is None:
            raise LookupError(f"the call {call!r} is not pending; these are: {self._calls}")
        self._complete(pending, outcome, answer)
        self.advance(0)

    def close(self) -> None:
        """Closes the database of a `SqliteApp`."""
        if self._bound is not None:
            self._bound.store.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _client_fields(self, value: str) -> dict[str, Any]:
        if not isinstance(value, str) or well_formed(value) != value or value_cost(value) > MAX_VALUE_COST:
            raise TypeError("a cluster accepts only a well-formed string of at most 1 MiB as a value")
        self._requests += 1
        return {"request": {"id": _SESSION, "no": self._requests}, "value": value}

    def _earliest(self) -> PendingAlarm | PendingCall | None:
        timed: list[PendingAlarm | PendingCall] = [*self.alarms[:1], *(call for call in self._calls if call.until_ms)]
        return min(timed, key=_time_of, default=None)

    def _complete(self, call: PendingCall, outcome: str, answer: str) -> None:
        self._calls.remove(call)
        self._deliver({"value": call.value, "later": True, "called": call.name, "outcome": outcome, "answer": answer})

    def _deliver(self, fields: dict[str, Any]) -> str:
        try:
            response = self._execute(fields)
        finally:
            self._next_entry += 1
        for alarm in response.get("later", []):
            self._alarms.pop(alarm.get("value", ""), None)
            if "at_ms" in alarm:
                self._alarms[alarm.get("value", "")] = alarm["at_ms"]
        calls = (PendingCall(each.get("name", ""), each.get("value", ""), each.get("until_ms", 0)) for each in response.get("call", []))
        # Calls of one response with the same name and value are one call.
        self._calls += {(call.name, call.value): call for call in calls}.values()
        return str(response.get("value", ""))

    def _execute(self, fields: dict[str, Any]) -> Any:
        common = {"type": LOG_RESPONSE, "entry": self._next_entry, "time_ms": self._time_ms}
        (message,) = decode_line(encode_line({**common, **fields}))
        return json.loads(execute(message, self._handlers))


def _time_of(due: PendingAlarm | PendingCall) -> int:
    return due.at_ms if isinstance(due, PendingAlarm) else due.until_ms


def _reraise(error: Exception) -> NoReturn:
    raise error
