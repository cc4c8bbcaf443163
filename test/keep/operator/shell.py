"""A process of the careless operator that has one file open, like a database shell, an editor or a cron job.

shell.py KIND PATH opens the file, executes one command per input line, and closes the file at the end of the input.
It prints "ok" or the error, once for opening the file and once for each command.

KIND                 Commands
database, read-only  SQL statements
descriptor, mapping  Any text, which overwrites the start of the file

The command ".wait" returns when another process changes PATH, or after two seconds.
"""

import ctypes
import fcntl
import mmap
import os
import signal
import sqlite3
import sys

KIND, PATH = sys.argv[1:]

BUSY_TIMEOUT_S = 0.2
CHANGE_TIMEOUT_S = 2


def open_database():
    mode = "ro" if KIND == "read-only" else "rw"
    db = sqlite3.connect(f"file:{PATH}?mode={mode}", uri=True, timeout=BUSY_TIMEOUT_S, isolation_level=None)
    return lambda statement: db.execute(statement).fetchall(), db.close


def open_descriptor():
    fd = os.open(PATH, os.O_RDWR)
    return lambda text: os.pwrite(fd, text.encode(), 0), lambda: os.close(fd)


def open_mapping():
    """Leaves no descriptor open. Python's mmap module would retain one."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.mmap.restype = ctypes.c_ssize_t
    with open(PATH, "r+b") as file:
        size = ctypes.c_size_t(os.fstat(file.fileno()).st_size)
        protection = mmap.PROT_READ | mmap.PROT_WRITE
        address = libc.mmap(None, size, protection, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0))
    if address == -1:
        raise OSError(ctypes.get_errno(), "cannot map the file")
    return lambda text: ctypes.memmove(address, text.encode(), len(text)), lambda: None


def wait_for_change():
    """Blocks on a directory notification, because polling would miss a short update on a busy machine."""
    before = os.stat(PATH).st_ctime_ns
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGIO])
    directory = os.open(os.path.dirname(PATH), os.O_RDONLY)
    try:
        fcntl.fcntl(directory, fcntl.F_NOTIFY, fcntl.DN_MODIFY | fcntl.DN_CREATE | fcntl.DN_MULTISHOT)
        while os.stat(PATH).st_ctime_ns == before:
            if signal.sigtimedwait([signal.SIGIO], CHANGE_TIMEOUT_S) is None:
                return
    finally:
        os.close(directory)


def main():
    try:
        execute, close = {"descriptor": open_descriptor, "mapping": open_mapping}.get(KIND, open_database)()
    except (OSError, sqlite3.Error) as error:
        print(error, flush=True)
        return
    print("ok", flush=True)
    for line in sys.stdin:
        try:
            if line == ".wait\n":
                wait_for_change()
            else:
                execute(line)
            print("ok", flush=True)
        except (OSError, sqlite3.Error) as error:
            print(error, flush=True)
    close()


main()
