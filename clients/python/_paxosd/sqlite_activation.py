"""Ensures that a version of the application has one list of migrations, which it applies only at its cutover.

A snapshot of the same version shows that list, but the snapshot of the cutover does not, and the node may load it
again at any time. The list is therefore recorded in a file beside the database, which outlasts a rebuild. The
TypeScript SDK stores the same file.
"""

from collections.abc import Sequence
from typing import NamedTuple

from .sqlite_files import replace_file
from .sqlite_migrations import CHANGED_MIGRATIONS, MigrationPlan

_SUFFIX = ".migrations"


class SnapshotOrigin(NamedTuple):
    """The fields of the node's `load` (spec.md, "LogResponse"). They are empty outside a cluster, as in a rehearsal."""

    origin: str = ""
    activation: str = ""


def require_same_migrations(path: str, snapshot: SnapshotOrigin, plan: MigrationPlan) -> None:
    """Fails if the active version has run with other migrations. `path` is that of the database."""
    origin, activation = snapshot
    if origin not in ("own", "cutover"):
        return
    if origin == "own":
        # This precedes the refusal, after which the node falls back to older snapshots.
        record_migrations(path, activation, plan.applied)
    recorded = _read_record(path)
    if recorded.startswith(_encode(activation, [])) and recorded != _encode(activation, plan.planned):
        raise RuntimeError(CHANGED_MIGRATIONS)


def record_migrations(path: str, activation: str, checksums: Sequence[str]) -> None:
    """Records the checksums of the migrations with which a version runs."""
    content = _encode(activation, checksums)
    if activation and _read_record(path) != content:
        replace_file(path + _SUFFIX, content)


def _read_record(path: str) -> bytes:
    try:
        with open(path + _SUFFIX, "rb") as file:
            return file.read()
    except FileNotFoundError:
        return b""


def _encode(activation: str, checksums: Sequence[str]) -> bytes:
    return "".join(f"{line}\n" for line in (activation, *checksums)).encode()
