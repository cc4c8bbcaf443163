#!/usr/bin/env python3
"""Test driver for the transcript: exposes the client on stdin and stdout, or runs an application
(clients/README.md, "Driver").
"""

import json
import sys
import threading
from collections.abc import Callable
from functools import partial
from typing import Any

from paxosd_client import (
    Answer,
    AppError,
    AppRequest,
    Client,
    RequestError,
    Session,
    UnknownOutcomeError,
    run_app,
    to_json,
)

clients: dict[str, Client] = {}
# Errors with an unknown outcome, by call name.
unknown: dict[str, UnknownOutcomeError] = {}
printing = threading.Lock()


def print_result(result: dict[str, Any]) -> None:
    with printing:
        sys.stdout.buffer.write(to_json(result).encode("utf-8") + b"\n")
        sys.stdout.buffer.flush()


def watch(client: Client, call: dict[str, Any]) -> None:
    try:
        for news in client.watch(call["value"]):
            print_result({"call": call["call"], "news": news.value, "entry": news.entry})
    except RequestError as error:
        print_error(call, error)


def report(call: dict[str, Any], ask: Callable[[], Answer]) -> None:
    try:
        answer = ask()
        result = {"answer": answer.value, "entry": answer.entry, "id": answer.id, "no": answer.no}
        print_result({"call": call["call"], **result})
    except RequestError as error:
        print_error(call, error)


def print_error(call: dict[str, Any], error: RequestError) -> None:
    if isinstance(error, UnknownOutcomeError):
        unknown[call["call"]] = error
    failure = {"error": error.certainty, "code": error.code, "id": error.asked.id, "no": error.asked.no}
    print_result({"call": call["call"], **failure})


def take(call: dict[str, Any]) -> None:
    name, timeout_ms = call["client"], call.get("timeout_ms")
    if call["do"] == "open":
        session = Session(**call["session"]) if "session" in call else None
        limits = {name: call[name] for name in ("beside_ms", "silence_ms", "timeout_ms") if name in call}
        clients[name] = Client(call["servers"], session=session, **limits)
        return
    client = clients[name]
    if call["do"] == "close":
        clients.pop(name).close()
        print_result({"call": call["call"], "closed": True})
    elif call["do"] == "request":
        # Submit on this thread, so that requests are numbered in call order.
        report_later(call, client.submit(call["value"], timeout_ms).result)
    elif call["do"] == "read":
        report_later(call, client.submit_read(call["value"], timeout_ms, age_ms=call.get("age_ms")).result)
    elif call["do"] == "watch":
        threading.Thread(target=watch, args=(client, call), daemon=True).start()
    elif call["do"] == "query":
        report_later(call, partial(client.query, call["entry"], timeout_ms))
    else:
        report_later(call, partial(client.outcome, unknown[call["of"]], timeout_ms))


def report_later(call: dict[str, Any], ask: Callable[[], Answer]) -> None:
    threading.Thread(target=report, args=(call, ask), daemon=True).start()


def answer(value: str, request: AppRequest) -> str:
    if value == "refuse me":
        raise AppError("no such thing")
    if value == "crash":
        raise ValueError("as asked")
    return f"{request.id}.{request.no}@{request.entry} {value}"


def answer_in_time(value: str, request: AppRequest) -> str:
    for _ in range(257 if value.startswith("many") else 1):
        request.later(value, request.time_ms + 5)
    request.later("old")
    request.call("c", value, request.time_ms + 7)
    request.call("d", value)
    return read_in_time(value, request)


def read_in_time(value: str, request: AppRequest) -> str:
    return f"{answer(value, request)} at {request.time_ms}"


def later(value: str, request: AppRequest) -> None:
    request.call("heard", f"{value}:{request.called}:{request.outcome}:{request.answer}")


def drive() -> None:
    for line in sys.stdin.buffer:
        take(json.loads(line))
    for client in clients.values():
        client.close()


if __name__ == "__main__":
    if sys.argv[1:2] == ["app"]:
        run_app(answer)
    elif sys.argv[1:2] == ["reading-app"]:
        run_app(answer, read=lambda value, request: answer(value, request) + "?")
    elif sys.argv[1:2] == ["later-app"]:
        run_app(answer_in_time, read=read_in_time, later=later)
    else:
        drive()
