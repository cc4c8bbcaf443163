"""The server side of line-protocol.ts, with one thread per client."""

import socketserver


def serve(port, open_store):
    """`open_store` returns a context manager for one client's store, which has `put(rows)` and `rows()`."""

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self):
            with open_store() as store:
                for line in self.rfile:
                    if not line.endswith(b"\n"):
                        return
                    command, *words = line.split()
                    if command == b"PUT":
                        store.put(list(zip(words[::2], words[1::2], strict=False)))
                        self.wfile.write(b"+\n")
                    else:
                        self.wfile.write(b"+%s\n" % b" ".join(b" ".join(row) for row in store.rows()))

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        daemon_threads = True
        request_queue_size = 128

    Server(("127.0.0.1", port), Handler).serve_forever()
