"""Replaces and removes database files."""

import os
import shutil
from contextlib import suppress

# The main file comes first, because without its WAL it could seem valid and be corrupt.
_SUFFIXES = ("", "-wal", "-shm", "-journal")


def default_path() -> str:
    directory = os.environ.get("PAXOSD_APP_DIR")
    if not directory:
        raise ValueError(
            "SqliteApp has no directory for its database, because PAXOSD_APP_DIR is not set; "
            "start this program with --app on paxosd 2.0 or later, or pass `path`"
        )
    return os.path.join(directory, "app.db")


def inode_of(path: str) -> int | None:
    try:
        return os.stat(path).st_ino
    except FileNotFoundError:
        return None


def remove_database(path: str) -> None:
    for suffix in _SUFFIXES:
        with suppress(FileNotFoundError):
            os.remove(path + suffix)


def create_draft(path: str, snapshot: str | None) -> str:
    """Returns the path of a new database beside `path`, which is empty or a copy of a snapshot."""
    draft = f"{path}.loading"
    remove_database(draft)
    if snapshot is not None:
        shutil.copyfile(snapshot, draft)
    return draft


def install_draft(draft: str, path: str) -> None:
    """After a power failure, `path` is the old database, the new one or absent. The node handles each case."""
    directory = os.path.dirname(os.path.abspath(path))
    _flush(draft)
    with suppress(FileNotFoundError):
        os.remove(path)
    _flush(directory)
    remove_database(path)
    _flush(directory)
    os.rename(draft, path)
    _flush(directory)


def set_aside(path: str) -> str:
    """Renames a database that must not be used again, and returns its new path. Only the last one is retained."""
    damaged = f"{path}.damaged"
    remove_database(damaged)
    for suffix in _SUFFIXES:
        with suppress(FileNotFoundError):
            os.rename(path + suffix, damaged + suffix)
    _flush(os.path.dirname(os.path.abspath(path)))
    return damaged


def replace_file(path: str, content: bytes) -> None:
    """Replaces a small file atomically and durably."""
    draft = f"{path}.new"
    with open(draft, "wb") as file:
        file.write(content)
    _flush(draft)
    os.rename(draft, path)
    _flush(os.path.dirname(os.path.abspath(path)))


def _flush(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
