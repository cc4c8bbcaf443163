#!/usr/bin/env python3
"""The key-value command: `kvclient.py SERVERS put KEY VALUE…` and `kvclient.py SERVERS get KEY`."""

import argparse
import json
import os
import re
import shlex
import sys
import threading
from typing import Any, NoReturn

from _paxosd import VERSION  # after paxosd_client, which locates it
from _paxosd.messages import without_secrets
from _paxosd.output import end, write
from kvapp import NOT_FOUND, get_request, put_request
from paxosd_client import (
    MAX_SAFE_INTEGER,
    Asked,
    Client,
    DefiniteError,
    ExecutedError,
    UnknownOutcomeError,
    parse_servers,
    well_formed,
)

# The command's exit codes (clients/README.md, "Key-value command").
OK, KEY_NOT_FOUND, USAGE, DEFINITE, UNKNOWN, UNREACHABLE, EXECUTED = range(7)

# Delay before the command reports on a terminal why it is still waiting.
PROGRESS_DELAY_S = 1.5

EXAMPLES = """\
Everything after KEY is the value. Only --timeout-ms and --ask may follow it, as two arguments each.
Nothing after -- is an option.

Examples:
  kvclient.py 7001 put greeting hello world      prints: hello world
  kvclient.py 7001,7002,7003 get greeting        any node's port; redirects are followed
  kvclient.py --timeout-ms 500 10.0.0.5:7001 get greeting
  kvclient.py --age-ms 2000 7003 get greeting    read from 7003, at most two seconds stale
  kvclient.py --as billing.client 10.0.0.5:7001 get greeting
                                                 for a cluster with a key; "paxosd key client" creates the file
  kvclient.py --ask 65537:1 7001 put greeting hello world
                                                 retry a request; it is executed at most once

Exit codes:
  0  success                    4  outcome unknown; prints the command that resolves it
  1  key not found              5  no server reachable; not executed
  2  usage error                6  executed, but the response is unavailable, invalid or not printed
  3  refused; not executed"""


def milliseconds(text: str) -> int:
    if re.fullmatch("[1-9][0-9]{0,8}", text):
        return int(text)
    raise argparse.ArgumentTypeError("expected a positive number of milliseconds")


def age(text: str) -> int:
    return 0 if text == "0" else milliseconds(text)


def id_and_no(text: str) -> tuple[int, int]:
    match = re.fullmatch("([1-9][0-9]*):([1-9][0-9]*)", text)
    if match and int(match.group(1)) <= MAX_SAFE_INTEGER and int(match.group(2)) <= MAX_SAFE_INTEGER:
        return int(match.group(1)), int(match.group(2))
    raise argparse.ArgumentTypeError("expected ID:NO, as printed by an earlier kvclient")


# The options that are recognized after the servers, with the pattern of their operand.
OPERANDS = {"--timeout-ms": "[1-9][0-9]{0,8}", "--ask": "[1-9][0-9]*:[1-9][0-9]*"}
# Options that are recognized only before the servers.
FRONT_OPERANDS = {"--age-ms", "--as"}
# The operation and the key precede the value, which may look like an option.
WORDS_BEFORE_VALUE = 2


def split_words(given: list[str]) -> tuple[list[str], list[str]]:
    """Separates `put k v --timeout-ms 100` into positional arguments and options. An option and its
    operand must be two arguments, so that a script's "$text" is never mistaken for one. Nothing after
    `--` is an option.
    """
    words: list[str] = []
    options: list[str] = []
    rest = list(given)
    while rest:
        word = rest.pop(0)
        if word == "--" and rest and len(words) <= WORDS_BEFORE_VALUE:
            return words + rest, options
        if rest and word in OPERANDS and re.fullmatch(OPERANDS[word], rest[0]):
            options += [word, rest.pop(0)]
        else:
            words.append(word)
    return words, options


def split_line(given: list[str]) -> tuple[list[str], list[str]]:
    """Splits the command line into the options with the servers, and the request arguments."""
    at = 0
    while at < len(given) and given[at].startswith("-") and given[at] != "--":
        # argparse also accepts abbreviations such as `--time 5`.
        is_long = len(given[at]) > 2 and any(name.startswith(given[at]) for name in (*OPERANDS, *FRONT_OPERANDS))
        at += 2 if is_long else 1
    if given[at : at + 1] == ["--"]:
        return given[:at] + given[at + 1 : at + 2], given[at + 2 :]
    words, options = split_words(given[at + 1 :])
    return given[:at] + options + given[at : at + 1], words


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        super().error(without_secrets(message))


def parse_arguments(given: list[str]) -> Any:
    parser = Parser(
        prog="kvclient.py",
        description="Put and get keys of the key-value application of a paxosd cluster.",
        epilog=EXAMPLES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        usage="%(prog)s [options] SERVERS put KEY VALUE… | get KEY",
    )
    parser.add_argument("-V", "--version", action="version", version=VERSION, help="print the version")
    parser.add_argument(
        "--timeout-ms", type=milliseconds, default=10_000, metavar="N", help="total timeout across all servers"
    )
    parser.add_argument(
        "--ask", type=id_and_no, metavar="ID:NO", help="session id and number of an earlier request to retry, with the same arguments"
    )
    parser.add_argument(
        "--age-ms", type=age, metavar="N", help="maximum staleness of a get, which any node may then serve (0: linearizable)"
    )
    parser.add_argument(
        "--as",
        dest="credentials",
        metavar="FILE",
        help="client file for a cluster with a key (default: $PAXOSD_CLIENT)",
    )
    parser.add_argument("servers", metavar="SERVERS", help="HOST:PORT or PORT of any nodes, separated by commas")
    head, words = split_line(given)
    foreign = next((word for word in given if re.search("[\ud800-\udfff]", word)), None)
    if foreign is not None:
        shown = os.fsencode(foreign).decode("latin-1")
        parser.error(f'"{shown}" is not valid UTF-8: set the terminal to UTF-8, or convert it with iconv')
    arguments = parser.parse_args(head)
    arguments.words = words
    try:
        parse_servers(arguments.servers)
        arguments.value = parse_request(words)
        if arguments.age_ms is not None and words[0] != "get":
            raise ValueError("--age-ms applies only to get")
    except ValueError as error:
        parser.error(str(error))
    return arguments


def parse_request(words: list[str]) -> str:
    """Encodes the request given by the arguments. Raises ValueError."""
    operation = words[0] if words else ""
    if operation not in ("put", "get"):
        raise ValueError(f'unknown operation "{operation}": use put or get')
    if len(words) < 2:
        raise ValueError(f"{operation} needs a key")
    if operation == "get" and len(words) > 2:
        raise ValueError("get takes one key")
    if operation == "get":
        return get_request(words[1])
    if len(words) < 3:
        raise ValueError(f"put needs a value: put {words[1]} VALUE…")
    return put_request(words[1], " ".join(words[2:]))


def replace_surrogates(text: str) -> str:
    """Replaces lone surrogates, so that the rest of a response can be printed."""
    return well_formed(text).encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


def print_error(text: str) -> None:
    write(sys.stderr, "kvclient: " + without_secrets(replace_surrogates(text)) + "\n")


def report(text: str) -> int:
    """Prints a response and returns the exit code."""
    answer = read_answer(text)
    if answer is None:
        print_error("the request was executed, but the response is not from a key-value application: " + text)
        return EXECUTED
    ok, word = answer
    if not ok:
        print_error(word)
        return KEY_NOT_FOUND if word == NOT_FOUND else DEFINITE
    error = write(sys.stdout, replace_surrogates(word) + "\n")
    # A closed pipe, as in `kvclient.py … | head -c 10`, is not an error.
    if error is None or isinstance(error, BrokenPipeError):
        return OK
    print_error(f"the request was executed, but the response cannot be printed: {error.strerror}")
    return EXECUTED


def read_answer(text: str) -> tuple[bool, str] | None:
    try:
        answer = json.loads(text)
    except (ValueError, RecursionError):
        return None
    if isinstance(answer, dict) and answer.get("ok") is True and isinstance(answer.get("value"), str):
        return True, answer["value"]
    if isinstance(answer, dict) and answer.get("ok") is False and isinstance(answer.get("error"), str):
        return False, answer["error"]
    return None


def explain_unknown(error: UnknownOutcomeError, arguments: Any) -> None:
    id, no = error.asked.id, error.asked.no
    is_plain = len(split_words(arguments.words)[0]) == len(arguments.words)
    own = [] if arguments.credentials is None else ["--as", arguments.credentials]
    options = [*own, "--ask", f"{id}:{no}", *([] if is_plain else ["--"])]
    command = " ".join(shlex.quote(word) for word in ["kvclient.py", *options, arguments.servers, *arguments.words])
    how = (
        f"The request may have been executed (id {id}, no {no}). "
        "This command returns its response, or executes it if it was not:"
    )
    print_error(f"{error}\n{how}\n  {command}")


def complain(client: Client, timeout_ms: int) -> None:
    """Reports on a terminal why the command is still waiting."""
    trouble = client.trouble
    if trouble is not None and sys.stderr is not None and sys.stderr.isatty():
        print_error(f"{trouble}\nRetrying for up to {timeout_ms} ms in total.")


def ask(arguments: Any) -> int:
    try:
        client = Client(arguments.servers, timeout_ms=arguments.timeout_ms, credentials=arguments.credentials)
    except ValueError as error:
        print_error(str(error))
        return USAGE
    with client:
        progress = threading.Timer(PROGRESS_DELAY_S, complain, (client, arguments.timeout_ms))
        progress.daemon = True
        progress.start()
        try:
            if arguments.ask is None:
                if arguments.words[0] == "get":
                    return report(client.read(arguments.value, age_ms=arguments.age_ms).value)
                return report(client.request(arguments.value).value)
            return report(client.ask_again(Asked(arguments.ask[0], arguments.ask[1], arguments.value)).value)
        except UnknownOutcomeError as error:
            explain_unknown(error, arguments)
            return UNKNOWN
        except DefiniteError as error:
            print_error(f"{error}\nThe request was not executed.")
            return UNREACHABLE if error.code == "unreachable" else DEFINITE
        except ExecutedError as error:
            print_error(f"{error}\nThe request was executed.")
            return EXECUTED
        finally:
            progress.cancel()


def main() -> int:
    try:
        return ask(parse_arguments(sys.argv[1:]))
    except SystemExit as wanted:  # from argparse: help, version or a usage error
        return wanted.code if isinstance(wanted.code, int) else USAGE


if __name__ == "__main__":
    end(main())
