"""Buys tickets as clients/README.md shows, with module-level clients that are used before any fork."""

import asyncio
import os
import sys
import threading

from paxosd_client import AsyncClient, Client, UnknownOutcomeError

TIMEOUT_MS = 60_000

client = Client(os.environ["SERVERS"], timeout_ms=TIMEOUT_MS)
async_client = AsyncClient(os.environ["SERVERS"], timeout_ms=TIMEOUT_MS)


def warm_up():
    """Opens both sessions with a query, which buys nothing. An ASGI server may import within its loop."""
    client.query(0)
    if asyncio._get_running_loop() is None:
        asyncio.run(async_client.query(0))


def buy():
    try:
        return client.request("ticket").value
    except UnknownOutcomeError as error:
        return client.outcome(error).value


async def buy_async():
    try:
        return (await async_client.request("ticket")).value
    except UnknownOutcomeError as error:
        return (await async_client.outcome(error)).value


def buy_in_new_loop():
    return asyncio.run(buy_async())


def report(text):
    """One write, so that the lines of the workers do not interleave. Celery replaces `sys.stdout`."""
    os.write(sys.__stdout__.fileno(), (f"{os.getpid()}.{threading.get_ident()} {text}\n").encode())


def work(buy_one=buy):
    while not os.path.exists(os.environ["STOP"]):
        report(buy_one())
    report("done")


def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [b"%d %s" % (os.getpid(), buy().encode())]


async def asgi(scope, receive, send):
    if scope["type"] == "http":
        body = b"%d %s" % (os.getpid(), (await buy_async()).encode())
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": body})


warm_up()
