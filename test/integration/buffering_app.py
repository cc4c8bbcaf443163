"""Counts requests, and saves one line for each through a buffered file: buffering_app.py MODE."""

import json
import os
import socket
import sys

MODE = sys.argv[1]
LINE = "x" * 1023 + "\n"

count = 0
files = []


def save(path):
    file = open(path, "w")  # noqa: SIM115
    files.append(file)
    if MODE != "stateless":
        for _ in range(count):
            file.write(LINE)
    if MODE == "flushes":
        file.flush()
    if MODE in ("closes", "stateless"):
        file.close()


def send(**message):
    link.sendall(json.dumps(message).encode() + b"\n")


link = socket.create_connection((os.environ["PAXOS_ADDR"], int(os.environ["PAXOS_PORT"])))
send(type=13, saves=True)
for message in map(json.loads, link.makefile("rb")):
    if message.get("type") != 12:
        continue
    reply = {key: message[key] for key in ("entry", "request", "save", "load") if key in message}
    if "save" in message:
        save(message["save"])
    elif "load" in message:
        count = os.path.getsize(message["load"]) // len(LINE)
    else:
        count += 1
        reply["value"] = count if MODE == "invalid" else str(count)
    if not message.get("request", {}).get("noset"):
        send(type=14, **reply)
# Python closes, and so flushes, the remaining files as it exits.
