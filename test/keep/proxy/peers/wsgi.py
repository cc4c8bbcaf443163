"""The test program for Gunicorn and uWSGI; see programs.ts."""

import base64
import hashlib
import importlib
import json
import os
import select
import socket
import time
from collections.abc import Callable, Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Any


def record(environ: dict[str, Any], body: bytes) -> None:
    headers = {
        name.removeprefix("HTTP_").replace("_", "-").lower(): value
        for name, value in environ.items()
        if name.startswith(("HTTP_", "CONTENT_"))
    }
    request = {
        "method": environ["REQUEST_METHOD"],
        "target": environ.get("RAW_URI") or environ["REQUEST_URI"],
        "headers": headers,
        "digest": hashlib.sha256(body).hexdigest(),
    }
    with Path("requests.jsonl").open("a") as file:
        file.write(json.dumps(request) + "\n")


def connection(environ: dict[str, Any]) -> socket.socket:
    """WSGI has neither upgrades nor interim responses, so they are written to the socket."""
    own = environ.get("gunicorn.socket")
    fd = own.fileno() if own else importlib.import_module("uwsgi").connection_fd()
    return socket.socket(fileno=os.dup(fd))


def receive(client: socket.socket) -> bytes:
    select.select([client], [], [])
    return client.recv(64)


def upgrade(environ: dict[str, Any]) -> None:
    key = environ["HTTP_SEC_WEBSOCKET_KEY"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
    accept = base64.b64encode(hashlib.sha1(key.encode()).digest())
    head = b"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
    with connection(environ) as client:
        client.sendall(head + b"Sec-WebSocket-Accept: " + accept + b"\r\n\r\n\x81\x05hello")
        if environ["QUERY_STRING"] == "reply":
            frame = receive(client)
            client.sendall(b"\x81\x04" + bytes(frame[6 + i] ^ frame[2 + i] for i in range(4)))
            receive(client)
        client.shutdown(socket.SHUT_WR)


def application(environ: dict[str, Any], start_response: Callable[..., object]) -> Iterator[bytes]:
    def start(status: int, *headers: tuple[str, str]) -> None:
        start_response(f"{status} {HTTPStatus(status).phrase}", list(headers))

    route, _, argument = environ["PATH_INFO"].removeprefix("/").partition("/")
    body = b"" if route == "early" else environ["wsgi.input"].read()
    record(environ, body)
    if route == "early":
        start(413, ("Content-Length", "9"))
        yield b"too large"
    elif route == "socket":
        upgrade(environ)
        start(200)
    elif route == "stream":
        start(200, ("Content-Type", "text/event-stream"))
        yield b"data: first\n\n"
        while not Path("released").exists():
            time.sleep(0.005)
        yield b"data: second\n\n"
    elif route == "cut":
        start(200, *([("Content-Length", "100")] if argument == "length" else []))
        yield b"partial"
        raise RuntimeError("the response is cut off")
    elif route == "status":
        start(int(argument), ("Location", "/echo"), ("Content-Length", "0"))
    else:
        if route == "hints":
            with connection(environ) as client:
                client.sendall(b"HTTP/1.1 103 Early Hints\r\nLink: </echo>; rel=help\r\n\r\n")
        cookies = [("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")]
        start(200, ("Content-Type", "text/html"), ("Content-Length", str(len(body))), *cookies)
        yield body
