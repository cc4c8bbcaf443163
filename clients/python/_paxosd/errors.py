"""Results and errors of requests (clients/README.md, "Client")."""

from typing import Any, NamedTuple

# The certainty of each error code ("Errors"). definite: the request was not executed and never will be.
# unknown: it may have been executed; retry with the same id and number. executed: it was executed, but its
# response is unavailable.
ERROR_CODES = {
    "malformed": "definite",
    "line-too-long": "definite",
    "not-allowed": "definite",
    "not-connected": "definite",
    "foreign-id": "definite",
    "value-too-large": "definite",
    "too-many-requests": "definite",
    "too-many-connections": "definite",
    "overloaded": "definite",
    "no-leader": "definite",
    "no-such-session": "definite",
    "number-reused": "definite",
    "idle": "definite",
    "change-refused": "definite",
    "skipped": "definite",
    "session-expired": "unknown",
    "session-taken-over": "unknown",
    "leadership-lost": "unknown",
    "timeout": "unknown",
    "app-left": "unknown",
    "not-known-chosen": "unknown",
    "compacted": "unknown",
    "stopping": "unknown",
    "answer-too-large": "executed",
    "answer-forgotten": "executed",
}


class Session(NamedTuple):
    """A session: the id assigned by a node and the number of the next request."""

    id: int
    no: int


class Answer(NamedTuple):
    """The application's response to a request, and the request's log entry."""

    value: str
    entry: int
    id: int
    no: int


class Asked(NamedTuple):
    """The identity and value of a request, sufficient to retry it. `entry` is set for a query."""

    id: int
    no: int
    value: str
    entry: int | None = None


class RequestError(Exception):
    """A failed request. `code` comes from a node, or is unreachable, closed, session-lost or timeout."""

    certainty = "unknown"

    def __init__(self, code: str, text: str, asked: Asked) -> None:
        super().__init__(code + ": " + text if text else code)
        self.code = code
        self.asked = asked

    def __reduce__(self) -> tuple[Any, ...]:
        """Lets `pickle` and `copy` restore the error, as process pools do. They would otherwise pass only
        the message to the constructor.
        """
        return _restore, (type(self), *self.args), self.__dict__


def _restore(kind: type[RequestError], *args: object) -> RequestError:
    return kind.__new__(kind, *args)


class DefiniteError(RequestError):
    """The request was not executed and never will be."""

    certainty = "definite"


class UnknownOutcomeError(RequestError):
    """The request may have been executed. `Client.outcome` resolves this."""

    certainty = "unknown"


class ExecutedError(RequestError):
    """The request was executed, but its response is unavailable."""

    certainty = "executed"


class ProtocolError(Exception):
    """The peer violated the protocol."""


class AppError(Exception):
    """Raised by a handler to reject a value. The response is `error: MESSAGE` on every node."""


def certainty_of(code: str) -> str:
    """Returns the certainty of an error code from a node. An unlisted code is treated as unknown."""
    return ERROR_CODES.get(code, "unknown")


def certainty_after(doubt: bool, code: str) -> str:
    """Returns the certainty of an error for a request that may have been sent before. A definite error
    applies only to the last attempt, unless another value has used the number or the entry was skipped,
    which rules out all attempts.
    """
    certainty = certainty_of(code)
    return "unknown" if certainty == "definite" and doubt and code not in ("number-reused", "skipped") else certainty


def request_error(certainty: str, code: str, text: str, asked: Asked) -> RequestError:
    classes = {"definite": DefiniteError, "unknown": UnknownOutcomeError, "executed": ExecutedError}
    return classes[certainty](code, text, asked)
