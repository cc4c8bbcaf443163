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
# Trials of other versions must not displace the active one.
_MAX_VERSIONS = 100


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
    recorded = next((line for line in _read_record(path) if _is_for(activation, line)), None)
    if recorded is not None and recorded != _line_of(activation, plan.planned):
        raise RuntimeError(f"{CHANGED_MIGRATIONS}. If the leader runs this same program, delete {path}{_SUFFIX} instead")


def record_migrations(path: str, activation: str, checksums: Sequence[str]) -> None:
    """Records the checksums of the migrations with which a version runs."""
    lines = _read_record(path)
    line = _line_of(activation, checksums)
    if not activation or lines[-1:] == [line]:
        return
    kept = [*(other for other in lines if not _is_for(activation, other)), line][-_MAX_VERSIONS:]
    replace_file(path + _SUFFIX, "".join(f"{one}\n" for one in kept).encode())


def _read_record(path: str) -> list[str]:
    """The file has a line for each version, with the most recently loaded one last."""
    try:
        with open(path + _SUFFIX, encoding="utf-8") as file:
            return file.read().split("\n")[:-1]
    except FileNotFoundError:
        return []


def _line_of(activation: str, checksums: Sequence[str]) -> str:
    return f"{activation}\t{','.join(checksums)}"


def _is_for(activation: str, line: str) -> bool:
    return line.startswith(f"{activation}\t")
