"""The request metadata that an application receives, and the alarms and calls that it schedules."""

import math
import os
import re
from typing import Any, NamedTuple

from .messages import MAX_SAFE_INTEGER, MAX_VALUE_COST, Received, encode_line, is_loggable


def _line_limit() -> int:
    """Returns the node's line limit: PAXOS_MAX_LINE_BYTES if it is a positive integer, or else the default."""
    text = os.environ.get("PAXOS_MAX_LINE_BYTES", "")
    return int(text) if re.fullmatch("0*[1-9][0-9]{0,17}", text) else 1_310_720


# A node rejects a response with more alarms and calls, or with a longer line.
MAX_ACTIONS = 256
# The rest of the line is for the other fields, and for an error in place of the value.
MAX_ACTION_BYTES = _line_limit() - 512
_EMPTY_VALUE_BYTES = len('{"value":""}\n')
_ACTION_LIMIT = (
    f"one response can have at most {MAX_ACTIONS} alarms and calls, "
    f"of {MAX_ACTION_BYTES} bytes together with its value"
)


class ActionLimitError(ValueError):
    """An alarm or call does not fit into the response. If the handler does not catch this, the request fails
    and its earlier alarms and calls remain in effect.
    """


class PendingActions:
    """The alarms and calls that an application requested while handling one value."""

    def __init__(self) -> None:
        self.later: list[dict[str, Any]] = []
        self.call: list[dict[str, Any]] = []
        self._bytes = 0

    def add(self, actions: list[dict[str, Any]], at_ms: float | None, time: str, **texts: str) -> None:
        for name, text in texts.items():
            if not isinstance(text, str):
                raise TypeError(f"{name} must be a str, not {type(text).__name__}")
        if not is_loggable(texts["value"]):
            raise ActionLimitError(f"the value of an alarm or call can have a size of at most {MAX_VALUE_COST}")
        action = {**texts, time: _whole(at_ms, time)}
        size = len(encode_line(action))
        if len(self.later) + len(self.call) == MAX_ACTIONS or self._bytes + size > MAX_ACTION_BYTES:
            raise ActionLimitError(_ACTION_LIMIT)
        self._bytes += size
        actions.append(action)

    def fit(self, value: str) -> str:
        """Returns the response's value, or an error if it would make the node reject the alarms and calls."""
        room = MAX_ACTION_BYTES - self._bytes
        # No character takes more than 6 bytes, so most values need not be encoded.
        if self._bytes == 0 or 6 * len(value) + _EMPTY_VALUE_BYTES <= room or len(encode_line({"value": value})) <= room:
            return value
        return f"error: {_ACTION_LIMIT}"


def _whole(at_ms: float | None, name: str) -> int:
    """Converts a time for the wire. Fractions are rounded up, so that nothing fires early. The result is
    at least 1, because 0 means no time, and at most the largest integer that a message can carry.
    """
    if at_ms is None:
        return 0
    if at_ms != at_ms:
        raise ValueError(f"{name} must be a time in milliseconds since 1970, not nan")
    return math.ceil(min(max(1, at_ms), MAX_SAFE_INTEGER))


class _Place(NamedTuple):
    id: int
    no: int
    entry: int


class AppRequest(_Place):
    """The metadata of a value: `id` and `no` are the client's session id and request number, and `entry`
    is the log entry.

    An application with a `later` handler also receives the timestamp and can schedule alarms and calls,
    which are discarded if the handler raises AppError.
    """

    # The time at which the value was logged, in milliseconds since the Unix epoch. It is the same on every
    # node and in every replay, and never decreases. For a read, it is the current time.
    time_ms: int = 0
    # For a call result in the `later` handler: the call's name, its outcome ("done", "refused" or "unknown")
    # and its output.
    called: str = ""
    outcome: str = ""
    answer: str = ""
    _actions: PendingActions | None = None

    def later(self, value: str, at_ms: float | None = None) -> None:
        """Schedules an alarm that passes `value` to the `later` handler at `at_ms`, or immediately if that
        is in the past. An existing alarm with the same value is rescheduled, or cancelled if `at_ms` is
        omitted.
        """
        actions = self._open()
        actions.add(actions.later, at_ms, "at_ms", value=value)

    def call(self, name: str, value: str, until_ms: float | None = None) -> None:
        """Makes the leader perform the call configured by `--call NAME=…` with `value`. The `later`
        handler receives the result. After `until_ms`, the outcome is "unknown".
        """
        actions = self._open()
        actions.add(actions.call, until_ms, "until_ms", name=name, value=value)

    def _open(self) -> PendingActions:
        if self._actions is None:
            raise RuntimeError(
                "`later` and `call` require a `later` handler and are allowed only while a value is handled, "
                "not in a read or afterwards"
            )
        return self._actions


def request_of(message: Received, actions: PendingActions | None) -> AppRequest:
    request = AppRequest(message.id, message.no, message.entry)
    if message.time_ms:
        request.time_ms = message.time_ms
        request.called, request.outcome, request.answer = message.called, message.outcome, message.answer
        request._actions = actions
    return request
