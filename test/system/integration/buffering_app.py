"""Counts requests, and saves one line for each through a buffered file: buffering_app.py MODE.

closes     is correct
stateless  closes an empty file
buffers    writes its buffers at its exit, as C and Perl do
hides      does the same in a session of its own, where the node does not see its files
reuses     writes its buffer when the next file replaces the handle, and not at its exit
discards   never writes its buffers
invalid    responds with a number
"""

import json
import os
import socket
import sys

MODE = sys.argv[1]
LINE = "x" * 999 + "\n"
END = "end"

count = 0
files = []


def save(path):
    file = open(path, "w")
    if MODE == "reuses":
        files.clear()
    files.append(file)
    if MODE != "stateless":
        for _ in range(count):
            file.write(LINE)
        file.write(END)
    if MODE in ("closes", "stateless"):
        file.close()


def load(path):
    global count
    with open(path) as file:
        text = file.read()
    if text and not text.endswith(END):
        sys.exit("the snapshot is truncated")
    count = text.count(LINE)


def send(**message):
    link.sendall(json.dumps(message).encode() + b"\n")


if MODE == "hides":
    if os.fork() != 0:
        os.wait()
        os._exit(0)
    os.setsid()

link = socket.create_connection((os.environ["PAXOS_ADDR"], int(os.environ["PAXOS_PORT"])))
send(type=13, saves=True)
for message in map(json.loads, link.makefile("rb")):
    if message.get("type") != 12:
        continue
    reply = {key: message[key] for key in ("entry", "request", "save", "load") if key in message}
    if "save" in message:
        save(message["save"])
    elif "load" in message:
        load(message["load"])
    else:
        count += 1
        reply["value"] = count if MODE == "invalid" else str(count)
    if not message.get("request", {}).get("noset"):
        send(type=14, **reply)
if MODE in ("buffers", "hides"):
    for file in files:
        file.flush()
os._exit(0)
