"""Output and exit of the programs, tolerating a full disk or a closed pipe."""

import os
import sys
from collections.abc import Sequence
from typing import Any, NoReturn

from . import VERSION


def write(stream: Any, text: str) -> OSError | None:
    """Writes text as UTF-8 and flushes it. Returns the error, or None."""
    if stream is None:  # closed before the program started
        return None
    try:
        stream.flush()
        stream.buffer.write(text.encode("utf-8", "replace"))
        stream.buffer.flush()
    except OSError as error:
        _discard_output(stream)
        return error
    return None


def _discard_output(stream: Any) -> None:
    """Discards buffered output. Otherwise Python would retry the flush at exit and change the exit code."""
    nowhere = os.open(os.devnull, os.O_WRONLY)
    os.dup2(nowhere, stream.fileno())
    os.close(nowhere)


def end(code: int) -> NoReturn:
    """Exits with the given code, even if the output cannot be flushed."""
    for stream in (sys.stdout, sys.stderr):
        write(stream, "")
    sys.exit(code)


def handle_help(arguments: Sequence[str], text: str) -> None:
    """Handles `--help` and `--version` for a program without other options, and exits if one is given."""
    if arguments[:1] in (["--help"], ["-h"]):
        write(sys.stdout, text)
        end(0)
    if arguments[:1] in (["--version"], ["-V"]):
        write(sys.stdout, VERSION + "\n")
        end(0)
