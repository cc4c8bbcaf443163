"""counter.py DIRECTORY PORT: counts POST requests in a mapped file, whose changes cause no inotify event."""
import http.server
import mmap
import os
import signal
import sys

directory, port = sys.argv[1:]
fd = os.open(f"{directory}/counter", os.O_RDWR | os.O_CREAT)
os.ftruncate(fd, 4096)
memory = mmap.mmap(fd, 4096)


def stop(number, _):
    with open(f"{directory}/stops", "a") as file:
        print(signal.Signals(number).name, file=file)
    os._exit(0)


class Counter(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        memory[0] += 1
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"%d" % memory[0])


for number in signal.SIGTERM, signal.SIGUSR1:
    signal.signal(number, stop)
with open(f"{directory}/pid", "w") as file:
    print(os.getpid(), file=file)
http.server.HTTPServer(("127.0.0.1", int(port)), Counter).serve_forever(0.05)
