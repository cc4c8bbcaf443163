"""Keeps sessions, connections and threads in the process that created them.

A forked child has a copy of every object of its parent. If both continued one session, they would use the
same request numbers, and a node would take one's request for a retry of the other's. Servers such as uWSGI
fork without running Python's hooks, so every use of such state first calls `current_process`.
"""

import os
import weakref
from collections.abc import Callable
from typing import Any, NoReturn, Protocol


class Resource(Protocol):
    """An object that only the process that created it may use."""

    def disown(self) -> None:
        """Disables the copy in a forked child, without affecting the parent or taking its locks."""


class Process:
    """The identity of a process, and the resources that it has created."""

    def __init__(self) -> None:
        self.resources: weakref.WeakSet[Resource] = weakref.WeakSet()


# By pid. Any entry but that of this process was inherited. A lock could be inherited while it is held, so
# this module relies on the atomic operations of dict instead.
_processes: dict[int, Process] = {}
# Inherited resources stay referenced, because their finalizers could close descriptors that are in use.
_inherited: list[Resource] = []


def current_process() -> Process:
    """Returns this process. The first call after a fork disowns the resources of the parent."""
    pid = os.getpid()
    process = _processes.get(pid)
    if process is None:
        process = _processes.setdefault(pid, Process())
        _disown([other for other in list(_processes) if other != pid])
    return process


def _disown(pids: list[int]) -> None:
    parents = [_processes.pop(pid, None) for pid in pids]
    resources = [resource for parent in parents if parent is not None for resource in parent.resources]
    _inherited.extend(resources)
    for resource in resources:
        resource.disown()


# A child that never uses a client would otherwise keep its parent's connections open.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=lambda: _disown(list(_processes)))


class State(Protocol):
    """The part of a client that belongs to one process."""

    @property
    def is_ended(self) -> bool:
        """Whether the state accepts no further calls."""

    def release(self) -> None:
        """Starts to close the connections, without waiting. It may run in a finalizer on any thread."""


class ProcessLocal[S: State]:
    """The state of a client in each process, shared by the shallow copies of the client. The state is
    released when this object is no longer referenced.
    """

    def __init__(self, first: S, create: Callable[[S], S]) -> None:
        """`create` returns the successor of a state."""
        self.is_closed = False
        self._create = create
        # The successor of each state, keyed by the process that has replaced it.
        self._successors: dict[Any, S] = {}
        self._current = (current_process(), first)
        self._release_with_self(first)

    def get(self) -> S:
        """Returns the state of this process. It replaces one that was inherited or has ended."""
        process = current_process()
        owner, state = self._current
        if owner is process and (self.is_closed or not state.is_ended):
            return state
        # Concurrent callers agree on one successor.
        created = self._create(state)
        successor = self._successors.setdefault((process, state), created)
        if successor is created:
            self._release_with_self(created)
            _release(owner, state)
        self._current = (process, successor)
        return successor

    def _release_with_self(self, state: S) -> None:
        finalizer = weakref.finalize(self, _release, current_process(), state)
        finalizer.atexit = False

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            "cannot pickle or deep-copy a paxosd client, because two copies cannot share its session; "
            "pass the servers and create a client in the other process"
        )


def _release(owner: Process, state: State) -> None:
    if owner is current_process():
        state.release()
