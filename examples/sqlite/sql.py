#!/usr/bin/env python3
"""Executes SQL on the cluster and prints the result: `sql.py 7101,7102,7103 "select * from t where n > ?"
5`
"""

import argparse
import json
import re
import sys

from paxosd_client import Answer, Client, RequestError, UnknownOutcomeError


def number_or_text(word: str) -> int | str:
    """Converts an argument to an integer, unless that would drop leading zeros or overflow a SQLite
    integer.
    """
    return int(word) if re.fullmatch("0|-?[1-9][0-9]{0,17}", word) else word


def ask(client: Client, sql: str, arguments: list[int | str]) -> Answer:
    value = json.dumps([sql, *arguments])
    if re.match(r"\s*(select|values|explain)\b", sql, re.IGNORECASE):
        return client.read(value)
    try:
        return client.request(value)
    except UnknownOutcomeError as error:
        return client.outcome(error)  # retries with the same number, so it is executed at most once


def main() -> None:
    parser = argparse.ArgumentParser(description="Execute SQL on a cluster that runs store.py.")
    parser.add_argument("servers", help="HOST:PORT or PORT of any nodes, separated by commas")
    parser.add_argument("sql", help="one statement, with ? for each argument")
    parser.add_argument("arguments", nargs="*", type=number_or_text)
    given = parser.parse_args()
    with Client(given.servers) as client:
        answer = ask(client, given.sql, given.arguments).value
    if answer.startswith("error: "):
        sys.exit(answer)
    found = json.loads(answer)
    for row in found if isinstance(found, list) else [found]:
        print(json.dumps(row, ensure_ascii=False))


if __name__ == "__main__":
    try:
        main()
    except (RequestError, ValueError) as error:
        sys.exit(f"sql.py: {error}")
