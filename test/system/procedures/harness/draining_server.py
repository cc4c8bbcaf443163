"""Runs files_server.py with a graceful shutdown: SIGTERM closes its port, and open requests continue."""

import contextlib
import runpy
import signal
from pathlib import Path
from socketserver import BaseServer

serve = BaseServer.serve_forever


def serve_and_drain(server):
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt):
        serve(server)
    server.socket.close()
    print("closed", flush=True)
    signal.pause()


BaseServer.serve_forever = serve_and_drain
runpy.run_path(str(Path(__file__).parents[2] / "integration" / "files_server.py"))
