"""python3 sql_writer.py DATABASE SCRIPT: repeats a script of writers/scripts.ts. writers/main.go does the same in Go."""
import faulthandler
import fcntl
import itertools
import json
import os
import sqlite3
import sys
import time

import linux

# Such a SQLite corrupts its own database if a checkpoint overlaps another connection's reset of the WAL.
HAS_WAL_RESET_BUG = sqlite3.sqlite_version_info < (3, 51, 3)


def execute(connection, statement, lock):
    """With the bug, no other writer executes a statement during a checkpoint."""
    is_exclusive = HAS_WAL_RESET_BUG and 'wal_checkpoint' in statement
    fcntl.flock(lock, fcntl.LOCK_EX if is_exclusive else fcntl.LOCK_SH)
    try:
        connection.execute(statement).fetchall()
    finally:
        fcntl.flock(lock, fcntl.LOCK_UN)


def main(path, script):
    linux.exit_with_parent()
    faulthandler.enable()
    print(sqlite3.sqlite_version, flush=True)
    with open(script) as file:
        requests = json.load(file)
    lock = os.open(os.path.dirname(script), os.O_RDONLY)
    for request in itertools.cycle(requests):
        connection = sqlite3.connect(f'file:{path}?{request["options"]}', uri=True, isolation_level=None)
        try:
            if HAS_WAL_RESET_BUG:
                connection.execute('pragma wal_autocheckpoint=0')
            for statement in request['statements']:
                execute(connection, statement, lock)
        except sqlite3.OperationalError as error:
            if 'lock' not in str(error):
                raise
        connection.close()
        time.sleep(request['rest'] / 1000)


main(*sys.argv[1:])
