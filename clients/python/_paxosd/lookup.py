"""DNS lookups that do not delay process exit when a name server is unresponsive."""

import asyncio
import os
import socket
import threading
from typing import Any, Callable, Dict, List, Sequence, Tuple

from .messages import Server

Found = Callable[[Any], None]

_lock = threading.Lock()
# The callbacks that wait for each pending lookup.
_in_progress: Dict[Server, List[Found]] = {}


def _forget_threads() -> None:
    """Resets the state in a forked child, where the lookup threads do not exist."""
    global _lock
    _lock = threading.Lock()
    _in_progress.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_threads)


async def look_up(server: Server) -> Sequence[Tuple[Any, ...]]:
    """Returns the addresses of a server, like `socket.getaddrinfo`. Raises OSError. Concurrent lookups of
    a name are merged and run on a daemon thread, because a lookup cannot be cancelled and Python waits
    at exit for those of the event loop's executor.
    """
    host, port = server
    try:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
    except OSError:
        pass  # not an IP address
    loop = asyncio.get_running_loop()
    answer: "asyncio.Future[Any]" = loop.create_future()

    def settle(result: Any) -> None:
        if not answer.done():
            answer.set_result(result)

    def found(result: Any) -> None:
        try:
            loop.call_soon_threadsafe(settle, result)
        except RuntimeError:
            pass  # the loop was closed meanwhile

    with _lock:
        waiting = _in_progress.setdefault(server, [])
        waiting.append(found)
        if len(waiting) == 1:
            threading.Thread(target=_look_up, args=(server,), name="paxosd-lookup", daemon=True).start()
    result = await answer
    if isinstance(result, OSError):
        raise result
    return list(result)


def _look_up(server: Server) -> None:
    result: Any
    try:
        result = socket.getaddrinfo(*server, type=socket.SOCK_STREAM)
    except OSError as error:
        result = error
    except UnicodeError:
        result = OSError("%r is not a valid host name" % server[0])
    with _lock:
        waiting = _in_progress.pop(server)
    for found in waiting:
        found(result)
