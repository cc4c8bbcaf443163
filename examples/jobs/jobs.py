#!/usr/bin/env python3
"""Submits and runs jobs: `jobs.py 7101,7102,7103 work -- ./resize.sh`"""

import argparse
import datetime
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from paxosd_client import Client, RequestError, UnknownOutcomeError


class Refused(Exception):
    """The application rejected the request."""


def complain(of: object) -> None:
    print(f"jobs.py: {of}", file=sys.stderr, flush=True)


class Queue:
    """The operations of the application as methods: `queue.put(job="…")`."""

    def __init__(self, client: Client) -> None:
        self.client = client

    def __getattr__(self, op: str) -> Callable[..., Any]:
        def ask(timeout_ms: float | None = None, **more: Any) -> Any:
            send = self.client.read if op == "look" else self.client.request
            try:
                answer = send(json.dumps({"op": op, **more}), timeout_ms=timeout_ms)
            except UnknownOutcomeError as error:
                if timeout_ms is not None:
                    raise
                answer = self.client.outcome(error)  # retries with the same number, so it is executed at most once
            if answer.value.startswith("error: "):
                raise Refused(answer.value[len("error: ") :])
            return json.loads(answer.value)

        return ask


class Worker:
    """Runs jobs one at a time."""

    def __init__(self, queue: Queue, command: list[str], lease_ms: int) -> None:
        self.queue, self.command, self.lease_s = queue, command, lease_ms / 1000
        self.name = f"{os.uname().nodename}, pid {os.getpid()}"
        self.process: subprocess.Popen[bytes] | None = None
        self.stopping = self.idle = False

    def work(self, drain: bool) -> None:
        """Runs until it is stopped or, with `drain`, until no job is waiting or running."""
        while not self.stopping:
            try:
                self.idle = True
                for news in self.queue.client.watch('{"op":"look"}'):
                    state = json.loads(news.value)
                    if state["waiting"] or (drain and not state["taken"]):
                        break
                self.idle = False
                if not state["waiting"]:
                    return
                while not self.stopping and self.do_next():
                    pass
            except (Refused, RequestError) as error:
                complain(error)
                time.sleep(1)

    def do_next(self) -> bool:
        """Takes a job and runs the command. Returns False if no job was available."""
        seen = time.monotonic()
        job = self.queue.take(worker=self.name, lease_ms=int(self.lease_s * 1000))
        if job is None:
            return False
        mine = {"id": job["id"], "attempt": job["attempt"]}
        try:
            code = self.run(job, mine, seen)
            reason = f"ended with {code}" if code else None
        except OSError as error:
            reason = str(error)
        if reason is None:
            self.queue.finish(**mine)
        elif self.stopping:
            self.queue.give_back(**mine)
        else:
            complain(f"job {job['id']} {reason}")
            self.queue.fail(**mine, reason=reason)
        return True

    def run(self, job: dict[str, Any], mine: dict[str, int], seen: float) -> int:
        """Runs the command to completion while renewing the lease."""
        env = {**os.environ, "JOB_ID": str(job["id"]), "JOB_ATTEMPT": str(job["attempt"])}
        with tempfile.TemporaryFile() as text:
            text.write(job["job"].encode(errors="replace"))
            text.seek(0)
            self.process = subprocess.Popen(self.command, stdin=text, env=env, start_new_session=True)
        try:
            while not self.stopping:
                try:
                    return self.process.wait(self.lease_s / 4)
                except subprocess.TimeoutExpired:
                    now, end = time.monotonic(), seen + self.lease_s * 3 / 4
                    self.queue.renew(**mine, timeout_ms=max(0, end - now) * 1000)
                    seen = now
        finally:
            # If the command is still running, the job has been or will be reassigned.
            for how in (signal.SIGTERM, signal.SIGKILL):
                self.end(how)
                with suppress(subprocess.TimeoutExpired):
                    self.process.wait(self.lease_s / 4)
        return self.process.returncode

    def end(self, how: signal.Signals) -> None:
        """Signals the command's process group."""
        if self.process is not None and self.process.poll() is None:
            os.killpg(self.process.pid, how)

    def stop(self, *_: Any) -> None:
        """The signal handler. Terminates the command, whose job returns to the queue."""
        if self.idle:
            sys.exit()
        self.stopping = True
        self.end(signal.SIGTERM)


def moment(text: str) -> int:
    """Parses a local date and time, or the next occurrence of a time of day, into milliseconds since the
    Unix epoch.
    """
    now = datetime.datetime.now()
    try:
        at = now.combine(now, datetime.time.fromisoformat(text))
        at += datetime.timedelta(days=at <= now)
    except ValueError:
        at = now.fromisoformat(text)
    return int(at.timestamp() * 1000)


def read_arguments() -> Any:
    parser = argparse.ArgumentParser(description="Submit and run jobs.")
    parser.add_argument("servers", help="HOST:PORT or PORT of any nodes, separated by commas")
    commands = parser.add_subparsers(dest="do", required=True, metavar="put | work | look | retry | drop")
    put = commands.add_parser("put", help="add jobs and print their ids")
    put.add_argument("--at", type=moment, default=0, metavar="TIME", help="earliest start in local time: 03:00 or 2027-01-31T03:00")
    put.add_argument("texts", nargs="+", metavar="TEXT")
    commands.add_parser("look", help="show waiting, running and failed jobs")
    for name in ("retry", "drop"):
        commands.add_parser(name, help=f"{name} a job that was set aside").add_argument("id", type=int)
    work = commands.add_parser("work", help="run COMMAND for each job, with its text on stdin and its id in $JOB_ID")
    work.add_argument("--drain", action="store_true", help="exit when no job is waiting or running, even if some are scheduled")
    work.add_argument("--lease-ms", type=int, default=10_000, metavar="N", help="lease duration of a job")
    work.add_argument("command", nargs="+", metavar="COMMAND", help="the command, after --")
    given = parser.parse_args()
    if given.do == "work" and shutil.which(given.command[0]) is None:
        parser.error(f"command not found: {given.command[0]}")  # before it makes any job fail
    return given


def main() -> None:
    given = read_arguments()
    with Client(given.servers) as client:
        queue = Queue(client)
        if given.do == "work":
            worker = Worker(queue, given.command, given.lease_ms)
            for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                signal.signal(each, worker.stop)
            worker.work(given.drain)
        elif given.do == "put":
            when = {"at_ms": given.at} if given.at else {}
            for text in given.texts:
                print(queue.put(job=text, **when)["id"])
        elif given.do == "look":
            print(json.dumps(queue.look(), indent=2))
        else:
            getattr(queue, given.do)(id=given.id)


if __name__ == "__main__":
    try:
        main()
    except (Refused, RequestError, ValueError) as error:
        sys.exit(f"jobs.py: {error}")
