"""Pending requests and their retry backoff."""

import asyncio
import math
import random
from typing import Any

from .errors import Answer, Asked, Session, request_error
from .futures import Waiter
from .messages import LARGE_LENGTH

FIRST_BACKOFF_MS = 10
# Short compared to an election, long compared to a round trip.
LONGEST_BACKOFF_MS = 200


def backoff_ms(attempts: int) -> float:
    """Returns the delay before the next attempt: a capped exponential backoff, half of which is jitter."""
    if attempts < 0:
        return 0
    return min(LONGEST_BACKOFF_MS, FIRST_BACKOFF_MS * 2 ** min(attempts, 10)) * random.uniform(0.5, 1)


class Pending:
    """The state of a request from submission to response."""

    def __init__(self, value: str, entry: int | None, read: bool = False) -> None:
        self.value = value
        self.entry = entry
        # A read changes nothing, so its outcome is never unknown and it can be retried in any session.
        self.read = read
        # The waiting callers and their timers. There are several if the outcome was requested while the
        # request was pending.
        self.futures: dict[Waiter, asyncio.TimerHandle | None] = {}
        # The position in submission order.
        self.order = 0
        # The timeout and the deadline of the caller that submitted the request.
        self.timeout_ms = math.inf
        self.deadline_ms = math.inf
        self.id = 0
        self.no = 0
        # A retry of an earlier request, with a number below those of the current requests.
        self.is_old = False
        # Sent on the current connection and awaiting a response.
        self.in_flight = False
        # An earlier attempt may have been executed, so the rejection of a later attempt is not definite.
        self.doubt = False
        self.refusal: tuple[str, str] | None = None
        self.retry_timer: asyncio.TimerHandle | None = None
        self.retries = 0

    @property
    def asked(self) -> Asked:
        return Asked(self.id, self.no, self.value, self.entry)

    @property
    def is_long(self) -> bool:
        """Whether the value is large."""
        return len(self.value) > LARGE_LENGTH

    @property
    def is_backing_off(self) -> bool:
        return self.retry_timer is not None

    def may_send(self, session: Session) -> bool:
        """Tells the callers the request's number. False if all have stopped waiting, because they may have
        reported that the request was not executed.
        """
        asked = Asked(session.id, session.no, self.value, self.entry)
        waiting = [future for future in self.futures if future.may_send(asked)]
        return bool(waiting)

    def resolve(self, message: Any) -> None:
        self._settle(Answer(message.value, message.entry, self.id, self.no))

    def reject(self, certainty: str, code: str, text: str) -> None:
        self._settle(self.error(certainty, code, text))

    def error(self, certainty: str, code: str, text: str) -> Exception:
        """Creates the error for the callers. The failure of a read is never unknown."""
        known = "definite" if self.read and certainty == "unknown" else certainty
        return request_error(known, code, text, self.asked)

    def _settle(self, result: Any) -> None:
        for future in list(self.futures):
            self.detach(future)
            future.settle(result)

    def detach(self, future: Waiter) -> None:
        """Removes one waiting caller."""
        timer = self.futures.pop(future)
        if timer is not None:
            timer.cancel()

    def refused(self, certainty: str, code: str, text: str) -> None:
        self.in_flight = False
        self.doubt = self.doubt or (certainty != "definite" and not self.read)
        self.refusal = (code, text)

    def disconnected(self) -> None:
        """Records a lost connection. A request in flight may have arrived, and can be retried immediately
        on the next connection.
        """
        self.doubt = self.doubt or (self.in_flight and not self.read)
        self.in_flight = False
        self.stop_retry()

    def renumbered(self) -> None:
        """Resets the request for a new session."""
        self.disconnected()
        self.id = self.no = 0
        self.is_old = self.doubt = False

    def stop_retry(self) -> None:
        if self.retry_timer is not None:
            self.retry_timer.cancel()
        self.retry_timer = None
