"""Failure detection for requests in flight (clients/README.md, "Client")."""

import asyncio
import math
from collections.abc import Callable
from typing import NamedTuple

from .process import current_process

# Decay factor of the ping timeout, applied at each check that finds responses.
RECOVERY = 0.99


def call_later(delay_ms: float, callback: Callable[[], None]) -> asyncio.TimerHandle | None:
    """Calls back after `delay_ms`, or never if it is infinite. Pending input is read first. A forked child
    that runs its parent's event loop does not call back.
    """
    if math.isinf(delay_ms):
        return None
    process = current_process()

    def call() -> None:
        if process is current_process():
            callback()

    return asyncio.get_running_loop().call_later(delay_ms / 1000, call)


class Limits(NamedTuple):
    """Timeouts for unresponsive nodes, in milliseconds."""

    beside_ms: float
    greeting_ms: float
    silence_ms: float


class DetectorActions(NamedTuple):
    """Reactions to a node that is unresponsive while requests are pending."""

    # Ping the node.
    ask: Callable[[], None]
    # The ping timed out: try other servers concurrently.
    doubt: Callable[[], None]
    # The suspected node has responded.
    trust: Callable[[], None]
    # No request has received a response for too long, whether or not pings did.
    give_up: Callable[[], None]


class FailureDetector:
    """Detects an unresponsive node while requests are in flight on one connection. A node with a slow
    application still responds to pings, but a crashed or partitioned node does not. Time counts only
    while a request is pending, accumulates across cancelled requests, and excludes periods in which
    this process was suspended.
    """

    def __init__(self, limits: Limits, acts: DetectorActions) -> None:
        self._beside_ms = limits.beside_ms
        self._silence_ms = limits.silence_ms
        self._acts = acts
        # The ping timeout. Each false suspicion doubles it.
        self._ping_timeout_ms = limits.beside_ms
        # The idle time before a ping. It doubles each time a ping succeeds while requests get no response.
        self._pause_ms = limits.beside_ms
        # Time since the last response.
        self._silent_ms = 0.0
        self._received = "nothing"
        self._time = asyncio.get_running_loop().time
        # The current check interval and its elapsed part.
        self._interval_ms = 0.0
        self._passed_ms = 0.0
        self._begun = 0.0
        self._watching = False
        self._timer: asyncio.TimerHandle | None = None
        self._enter("calm")

    def begin(self) -> None:
        """Called when requests are in flight."""
        if self._watching:
            return
        self._run()
        if self._stage == "suspect":
            self._acts.doubt()

    def end(self) -> None:
        """Called when no request is in flight."""
        if not self._watching:
            return
        self._watching = False
        if self._timer is not None:
            self._timer.cancel()
        self._passed_ms = min(self._interval_ms, self._passed_ms + (self._time() - self._begun) * 1000)

    def record(self, what: str) -> None:
        """Records a ping response ("pong") or any other message ("answers") from the node."""
        if self._received != "answers":
            self._received = what
        is_false_alarm = self._stage == "suspect"
        is_far_off = what == "answers" and self._pause_ms > self._ping_timeout_ms
        if not is_false_alarm and not is_far_off:
            return
        if is_false_alarm:
            self._ping_timeout_ms *= 2
        was_watching = self._watching
        self.end()
        self._check(self._passed_ms)
        if was_watching:
            self._run()
        if is_false_alarm:
            self._acts.trust()

    def _run(self) -> None:
        self._watching = True
        self._begun = self._time()
        self._timer = call_later(self._interval_ms - self._passed_ms, self._look)

    def _look(self) -> None:
        self._watching = False
        act = self._check(self._interval_ms)
        if self._silent_ms < self._silence_ms:
            self._run()
        if act is not None:
            act()

    def _check(self, passed_ms: float) -> Callable[[], None] | None:
        """Evaluates the input since the last check and returns the action to take."""
        heard, stage = self._received, self._stage
        self._received = "nothing"
        self._silent_ms = 0 if heard == "answers" else self._silent_ms + passed_ms
        if self._silent_ms >= self._silence_ms:
            return self._acts.give_up
        if heard == "answers":
            self._ping_timeout_ms = max(self._beside_ms, self._ping_timeout_ms * RECOVERY)
            self._pause_ms = self._ping_timeout_ms
        elif heard == "pong":
            self._pause_ms *= 2
        if heard != "nothing":
            self._enter("calm")
            return None
        self._enter("asked" if stage == "calm" else "suspect")
        return self._acts.ask if stage == "calm" else self._acts.doubt

    def _enter(self, stage: str) -> None:
        self._stage = stage
        wait_ms = {"calm": self._pause_ms, "asked": self._ping_timeout_ms, "suspect": math.inf}[stage]
        self._passed_ms = 0.0
        self._interval_ms = min(wait_ms, self._silence_ms - self._silent_ms)
