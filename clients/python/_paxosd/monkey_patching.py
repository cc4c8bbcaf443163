"""Detects gevent and eventlet, which replace threads with greenlets, without importing them."""

import sys


def _is_patched(patcher: str, query: str, module: str) -> bool:
    # The patcher may be absent, or still being imported by another thread.
    function = getattr(sys.modules.get(patcher), query, None)
    return function is not None and bool(function(module))


def _is_patched_by_gevent(module: str) -> bool:
    return _is_patched("gevent.monkey", "is_module_patched", module)


def _is_patched_by_eventlet(module: str) -> bool:
    return _is_patched("eventlet.patcher", "is_monkey_patched", module)


def threads_are_greenlets() -> bool:
    return _is_patched_by_gevent("threading") or _is_patched_by_eventlet("thread")


def check_monkey_patching() -> None:
    """Raises RuntimeError if threads are greenlets while the selector blocks, which would stop all of them."""
    if threads_are_greenlets() and not (_is_patched_by_gevent("select") or _is_patched_by_eventlet("select")):
        raise RuntimeError("threading is monkey-patched but select is not; patch without select=False")


def release_hub() -> None:
    """Call at the end of a thread. With `thread=False`, gevent leaks the descriptors of each thread's hub."""
    find_hub = getattr(sys.modules.get("gevent._hub_local"), "get_hub_if_exists", None)
    hub = None if find_hub is None or threads_are_greenlets() else find_hub()
    if hub is not None:
        hub.destroy()
