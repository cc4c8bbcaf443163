"""python3 sql_writer.py DATABASE SCRIPT: repeats a script of writers/scripts.ts. writers/main.go does the same in Go."""
import faulthandler
import itertools
import json
import sqlite3
import sys
import time

import linux


def main(path, script):
    linux.exit_with_parent()
    faulthandler.enable()
    print(sqlite3.sqlite_version, flush=True)
    with open(script) as file:
        requests = json.load(file)
    for request in itertools.cycle(requests):
        connection = sqlite3.connect(f'file:{path}?{request["options"]}', uri=True, isolation_level=None)
        try:
            for statement in request['statements']:
                connection.execute(statement).fetchall()
        except sqlite3.OperationalError as error:
            if 'lock' not in str(error):
                raise
        connection.close()
        time.sleep(request['rest'] / 1000)


main(*sys.argv[1:])
