"""`greenlets.py LIBRARY [late]` buys in a parent and in its forked child, whose threads are greenlets."""

import sys

if "late" in sys.argv:
    import shop  # uses its client before the patching

if sys.argv[1] == "gevent":
    from gevent import monkey

    monkey.patch_all()
else:
    import eventlet

    eventlet.monkey_patch()

import asyncio
import os

import shop
from paxosd_client import Client

second = Client(os.environ["SERVERS"])


def buy():
    second.query(0)
    # The loops of both clients are invisible, so the program can run its own.
    asyncio.run(asyncio.sleep(0))
    assert sys.get_asyncgen_hooks() == (None, None)
    return shop.buy()


# The child has a copy of the greenlet that is about to send this request. Only the parent may send it.
pending = shop.client.submit("ticket")
if os.fork() == 0:
    assert pending.cancelled()
else:
    shop.report(pending.result().value)
shop.work(buy)
