"""Limits the load of a client that is given too many requests (clients/README.md, "Overload")."""

import time

# The work in flight on a connection. It exceeds the second of work that the leader proposes at once.
MAX_WORK_MS = 2000
# Enough requests to keep the slowest application busy.
MIN_WINDOW = 4
# The weight of a new sample in the moving average.
SAMPLE_WEIGHT = 1 / 8


def now_ms() -> float:
    return 1000 * time.monotonic()


class Throttle:
    """Keeps a client useful when it is given more requests than the cluster can execute. Without it, each
    request would be sent just before its timeout, and executed after it.
    """

    def __init__(self) -> None:
        # The moving average of the time between responses while requests are in flight.
        self._interval_ms = 0.0
        # The start of the current interval. None while no request is in flight.
        self._since_ms: float | None = None
        # Requests that timed out in flight, and that the node may still have queued.
        self._abandoned = 0
        # The last timeout that was missed because of overload, or 0 if the queue has been empty since.
        self._missed_timeout_ms = 0.0

    def is_full(self, requests: int) -> bool:
        """Whether this many requests are all the work that should be in flight."""
        return requests >= MIN_WINDOW and requests * self._interval_ms >= MAX_WORK_MS

    def has_abandoned_backlog(self) -> bool:
        """Whether new requests would wait too long behind abandoned ones on this connection."""
        return self.is_full(self._abandoned)

    def should_shed(self, timeout_ms: float, deadline_ms: float) -> bool:
        """Whether a queued request should fail instead of being sent."""
        if self._missed_timeout_ms == 0:
            return False
        return deadline_ms - now_ms() < min(timeout_ms, self._missed_timeout_ms) / 2

    def set_busy(self, is_busy: bool) -> None:
        """Records whether any request is in flight."""
        if not is_busy:
            self._since_ms = None
        elif self._since_ms is None:
            self._since_ms = now_ms()

    def responded(self, is_late: bool) -> None:
        """Records a response. A late one shows the pace too, and under overload there may be no other."""
        now = now_ms()
        if self._since_ms is not None:
            self._interval_ms += (now - self._since_ms - self._interval_ms) * SAMPLE_WEIGHT
            self._since_ms = now
        self._abandoned = max(0, self._abandoned - 1) if is_late else 0

    def timed_out(self, timeout_ms: float, was_in_flight: bool, queued: int) -> None:
        """Records a timeout. It shows overload only if the `queued` requests are much work, because the
        queue that an outage leaves may still drain in time.
        """
        if queued * self._interval_ms >= timeout_ms / 2:
            self._missed_timeout_ms = timeout_ms
        if was_in_flight:
            self._abandoned += 1

    def queue_emptied(self) -> None:
        self._missed_timeout_ms = 0

    def disconnected(self) -> None:
        self._since_ms = None
        self._abandoned = 0
