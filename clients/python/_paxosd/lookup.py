"""DNS lookups that do not delay process exit when a name server is unresponsive."""

import _socket
import _thread
import asyncio
import socket
from collections.abc import Callable, Sequence
from typing import Any

from .messages import Server
from .monkey_patching import release_hub
from .process import Process, current_process

Found = Callable[[Any], None]


class _Lookups:
    """The pending lookups of one process. The threads of its parent's lookups do not exist in it."""

    def __init__(self) -> None:
        self.lock = _thread.allocate_lock()
        # The callbacks that wait for each lookup.
        self.in_progress: dict[Server, list[Found]] = {}


_lookups: dict[Process, _Lookups] = {}


async def look_up(server: Server) -> Sequence[tuple[Any, ...]]:
    """Returns the addresses of a server, like `socket.getaddrinfo`. Raises OSError. Concurrent lookups of
    a name are merged and run on a daemon thread, because a lookup cannot be cancelled and Python waits
    at exit for those of the event loop's executor.
    """
    host, port = server
    try:
        # The function that gevent substitutes in `socket` would block the event loop.
        return _socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST)
    except (OSError, UnicodeError):
        pass  # not an IP address
    process = current_process()
    lookups = _lookups.setdefault(process, _Lookups())
    loop = asyncio.get_running_loop()
    answer: asyncio.Future[Any] = loop.create_future()

    def settle(result: Any) -> None:
        if not answer.done():
            answer.set_result(result)

    def found(result: Any) -> None:
        if process is not current_process():
            return
        try:
            loop.call_soon_threadsafe(settle, result)
        except RuntimeError:
            pass  # the loop was closed meanwhile

    with lookups.lock:
        if server not in lookups.in_progress:
            try:
                # Unlike `threading.Thread.start`, this does not block.
                _thread.start_new_thread(_look_up, (lookups, server))
            except RuntimeError as error:
                raise OSError(f"cannot start a thread for the DNS lookup: {error}") from error
        lookups.in_progress.setdefault(server, []).append(found)
    result = await answer
    if isinstance(result, OSError):
        raise result
    return list(result)


def _look_up(lookups: _Lookups, server: Server) -> None:
    result: Any
    try:
        result = socket.getaddrinfo(*server, type=socket.SOCK_STREAM)
    except OSError as error:
        result = error
    except UnicodeError:
        result = OSError(f"{server[0]!r} is not a valid host name")
    with lookups.lock:
        waiting = lookups.in_progress.pop(server)
    for found in waiting:
        found(result)
    release_hub()
