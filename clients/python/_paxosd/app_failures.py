"""The errors with which the SQLite adapter tells the SDK how a handler has failed."""

# The exit code that makes the node rebuild the state (spec.md, "Damaged state").
STATE_DAMAGED_EXIT_CODE = 117


class HandlerFailure(Exception):
    """The handler has raised `error`, as it does on every node, and its changes have been undone."""

    def __init__(self, error: Exception) -> None:
        super().__init__(error)
        self.error = error


class LocalFailure(Exception):
    """The failure is local to this node, so it must not become a response, even that of a read or a save."""

    def __init__(self, message: str, exit_code: int = 1) -> None:
        super().__init__(message)
        self.exit_code = exit_code
