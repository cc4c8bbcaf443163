"""Loads a cluster through the Python client. ../libraries.ts describes the input and the output."""

import sys
import time
from collections import deque

from paxosd_client import Client

with Client(sys.argv[1], credentials="") as client:
    for line in sys.stdin:
        in_flight, ms, kind, put, request, expected = line.rstrip("\n").split("\t")
        client.request(put)
        submit = client.submit_read if kind == "read" else client.submit
        start = time.monotonic()
        responses = 0
        futures = deque(submit(request) for _ in range(int(in_flight)))
        while futures:
            value = futures.popleft().result().value
            if value != expected:
                raise SystemExit(f"unexpected response: {value[:300]}")
            responses += 1
            if time.monotonic() - start < float(ms) / 1000:
                futures.append(submit(request))
        print(responses, time.monotonic() - start, sep="\t", flush=True)
