"""lmdb_server.py DIRECTORY PORT: LMDB with MDB_WRITEMAP, so that no system call writes the data. One commit per request."""

import contextlib
import sys
import threading

import lmdb
from line_server import serve

# The file has the size of the map, which doubles when it is full. LMDB raises a smaller size to that of the data.
INITIAL_MAP_BYTES = 1 << 20


class Store:
    def __init__(self):
        self.env = lmdb.open(sys.argv[1], map_size=INITIAL_MAP_BYTES, writemap=True)
        # The map may be resized only while no transaction is open.
        self.lock = threading.Lock()

    def put(self, rows):
        with self.lock:
            while True:
                try:
                    with self.env.begin(write=True) as transaction:
                        for text, value in rows:
                            transaction.put(text, value)
                    return
                except lmdb.MapFullError:
                    self.env.set_mapsize(2 * self.env.info()["map_size"])

    def rows(self):
        with self.lock, self.env.begin() as transaction:
            return list(transaction.cursor())


store = Store()
serve(int(sys.argv[2]), lambda: contextlib.nullcontext(store))
