"""The application SDK (clients/README.md, "Application")."""

import hashlib
import inspect
import io
import os
import select
import socket
import ssl
import sys
import threading
import time
import traceback
from collections.abc import Buffer, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple, NoReturn

from .app_failures import HandlerFailure, LocalFailure
from .credentials import Credentials, find_credentials
from .errors import AppError, ProtocolError
from .messages import (
    APP_RESPONSE,
    CLIENT_APP,
    CLIENT_CONNECT_REQUEST,
    ERROR,
    LOG_RESPONSE,
    MAX_LINE_BYTES,
    Received,
    Server,
    decode_line,
    encode_line,
    format_server,
    parse_server,
)
from .requests import ActionLimitError, AppRequest, PendingActions, request_of

# Maximum batching delay, so that a slow handler does not hold back earlier responses.
_MAX_BATCH_DELAY_S = 0.01

# Time limit for the node to read the last responses of a failing application.
_FINAL_FLUSH_TIMEOUT_S = 1.0

# The interval at which an idle adapter looks for another process's write.
_IDLE_CHECK_MS = 1000

_READ_FAILED = "the read handler failed"

# The token that stands for an empty database (spec.md, "Checkpoints").
EMPTY_DATABASE = "new"

_ROLLED_BACK = (
    "the database was rolled back at entry %d, which also undid earlier requests; "
    "use a savepoint to undo a single request"
)

_NO_COMMITS = "`database` needs a node that requests commits, which this one does not; upgrade it, and start this program with --app"

AppHandler = Callable[[str, AppRequest], str]
LaterHandler = Callable[[str, AppRequest], Any]
StateFile = Callable[[str], Any]
Digest = Callable[[str], str | Buffer]


class Database:
    """The application's own database, which the node commits. Handlers change it in an open transaction,
    and neither commit nor roll back.

    token: returns the stored token, or "" if the database is empty.

    store: replaces the stored token in the transaction, and begins one if none is open. It is called
    before every change, and before the first read after one.

    commit: commits the transaction.
    """

    # The SQLite adapter's periodic check.
    _on_idle: Callable[[], None] | None = None
    # Tells the SQLite adapter the origin of the snapshot that it is about to load.
    _before_load: Callable[[Received], None] | None = None

    def __init__(self, *, token: Callable[[], str], store: Callable[[str], Any], commit: Callable[[], Any]) -> None:
        self.token = token
        self.store = store
        self.commit = commit


class Transaction:
    """Stores the tokens of a `Database`, and detects a rollback by the loss of the last one."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._stored: str | None = None  # None until the node has requested a commit
        self._follows_write = False
        self.on_idle = database._on_idle
        self.before_load = database._before_load

    def serve(self, message: Received, apply: Callable[[], bytes]) -> bytes:
        """Handles a commit, a write or a read, and returns the response."""
        if message.commit:
            if self._stored is not None:
                self._check(message.entry)
            self._store(message.commit)
            self._follows_write = False
            self._commit()
            return encode_line({"type": APP_RESPONSE, "entry": message.entry, "commit": message.commit})
        self.require_commits()
        if not message.read:
            # If the handler commits, the node does not recognize this token.
            self._store(f"open {message.entry}")
        elif self._follows_write:
            # The write may have committed its token and then changed more, so a rollback would not lose that token.
            self._store(f"read {message.entry}")
        self._follows_write = not message.read
        response = apply()
        self._check(message.entry)
        return response

    def require_commits(self) -> None:
        """Fails if the node has ignored the token. It takes the database for empty, and would replay the log."""
        if self._stored is None:
            raise ProtocolError(_NO_COMMITS)

    def _commit(self) -> None:
        commit = self._database.commit
        commit()
        # With autocommit=True, `sqlite3.Connection.commit` does nothing, even after an explicit `begin`.
        connection: Any = getattr(commit, "__self__", None)
        sqlite3 = sys.modules.get("sqlite3")  # not imported here, because Python may be built without it
        if sqlite3 and isinstance(connection, sqlite3.Connection) and connection.autocommit is True and connection.in_transaction:
            connection.execute("commit")

    def _store(self, token: str) -> None:
        self._database.store(token)
        self._stored = token

    def _check(self, entry: int) -> None:
        if self._database.token() != self._stored:
            raise RuntimeError(_ROLLED_BACK % entry)


def read_app_address(argv: Sequence[str], env: Any) -> Server:
    """Reads the node's address from `-paxos_addr=A -paxos_port=P` (one or two dashes, `=` or a space), or
    else from the environment.
    """
    host = _read_flag(argv, "paxos_addr") or env.get("PAXOS_ADDR")
    port = _read_flag(argv, "paxos_port") or env.get("PAXOS_PORT")
    if not host or not port:
        raise ValueError("missing node address: pass -paxos_addr=A -paxos_port=P, or set PAXOS_ADDR and PAXOS_PORT")
    return parse_server(f"{host}:{port}")


def _read_flag(argv: Sequence[str], name: str) -> str | None:
    for i, argument in enumerate(argv):
        flag, equals, value = argument.partition("=")
        if flag in ("-" + name, "--" + name):
            return value if equals else next(iter(argv[i + 1 : i + 2]), None)
    return None


class Handlers(NamedTuple):
    handle: AppHandler
    read: AppHandler | None
    save: StateFile | None = None
    load: StateFile | None = None
    later: LaterHandler | None = None
    transaction: Transaction | None = None
    digest: Digest | None = None
    # Receives a handler's exception, unless it is an AppError. `TestDriver` raises it.
    on_failure: Callable[[Exception], None] | None = None


class _Responses:
    """Collects responses, so that those to one input chunk are sent in one write."""

    def __init__(self, connection: socket.socket) -> None:
        self._connection = connection
        self._lock = threading.Lock()
        self.batch = bytearray()

    def flush(self) -> None:
        if self.batch:
            self.send(bytes(self.batch))
            self.batch.clear()

    def send(self, lines: bytes) -> None:
        """Sends at once. Unlike the other members, this may be called from any thread."""
        with self._lock:
            self._connection.sendall(lines)


def serve_app(
    node: Server,
    handle: AppHandler,
    read: AppHandler | None = None,
    save: StateFile | None = None,
    load: StateFile | None = None,
    first: int = 0,
    credentials: str | None = None,
    later: LaterHandler | None = None,
    database: Database | None = None,
    digest: Digest | None = None,
) -> None:
    """Connects to the node as its application and handles every value of the log in order until the
    connection closes. Raises OSError if the node is unreachable, and fails if the handler raises.

    read: handles a value from `Client.read` and must not change the state. Every value below
    `request.entry` has been applied. An exception fails only that read. Without this handler, reads
    are logged and passed to `handle`.

    save, load: write the complete state to the given snapshot file, and restore it from there before
    any value is handled. Without them, the log is never compacted and is replayed in full at every
    start. `save` may instead capture the state and return a function that writes the file. That runs in
    another thread while later values are handled, and must not see their changes.

    first: the first entry to receive, for an application that commits its own database. Prefer `database`.

    credentials: the path of a client file with the role `app`, needed to connect to the client port of
    a node with a cluster key. Default: the environment variable PAXOSD_CLIENT. "" means no credentials.
    Raises ValueError if the file is invalid.

    later: handles an expired alarm (`request.later`) or the result of a call (`request.call`). The
    return value is ignored. With this handler, each request has a `time_ms`.

    database: lets the application resume from its own database after a restart. Requires `save` and `load`.

    digest: returns text or bytes that are equal for equal states, given a file that `save` has completed. The
    nodes compare its hash instead of the file. After a background save, it runs in that thread.
    """
    if digest is not None and save is None:
        raise TypeError("`digest` requires `save` and `load`")
    if (save is None) != (load is None):
        raise TypeError("save and load must be provided together")
    if later is not None and first:
        raise TypeError("`first` cannot be combined with `later`, which starts from the first entry or a snapshot; remove `first`")
    if database is not None and (save is None or first):
        raise TypeError("`database` requires `save` and `load`, and cannot be combined with `first`")
    able = {"reads": read is not None, "saves": save is not None, "later": later is not None}
    app: dict[str, Any] = {"type": CLIENT_APP, "entry": first, **able}
    if database is not None:
        app["resume"] = database.token() or EMPTY_DATABASE
    own = find_credentials(credentials)
    if own is None:
        hello = encode_line({"type": CLIENT_CONNECT_REQUEST}) + encode_line(app)
    else:
        # With a token, no session is opened: none is needed, and the role app permits none.
        hello = encode_line({**app, "token": own.newest().token})
    with _connect(node, own) as connection:
        try:
            connection.sendall(hello)
            transaction = None if database is None else Transaction(database)
            _serve_lines(connection, Handlers(handle, read, save, load, later, transaction, digest))
        except (ConnectionError, ssl.SSLError):
            return
        except (Exception, SystemExit):
            _drain(connection)
            raise


def _drain(connection: socket.socket) -> None:
    """Waits until the node has read the responses that preceded a failure. Closing a socket with unread
    data resets the connection and can discard them.
    """
    until = time.monotonic() + _FINAL_FLUSH_TIMEOUT_S
    left = _FINAL_FLUSH_TIMEOUT_S
    with suppress(OSError):
        connection.shutdown(socket.SHUT_WR)
        while left > 0:
            connection.settimeout(left)
            if not connection.recv(65_536):
                return
            left = until - time.monotonic()


def _connect(node: Server, credentials: Credentials | None) -> socket.socket:
    connection = socket.create_connection(node)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if credentials is None:
        return connection
    try:
        known = credentials.newest()
        return known.context.wrap_socket(connection, server_hostname=known.name)
    except OSError as error:
        connection.close()
        raise OSError(credentials.explain(error)) from error


def _serve_lines(connection: socket.socket, handlers: Handlers) -> None:
    rest = b""
    responses = _Responses(connection)
    receive = _receiver(connection, None if handlers.transaction is None else handlers.transaction.on_idle)
    while True:
        chunk = receive()
        if not chunk:
            return
        *lines, rest = (rest + chunk).split(b"\n") if b"\n" in chunk else [rest + chunk]
        if len(rest) > MAX_LINE_BYTES:
            raise ProtocolError(f"the node sent a line longer than {MAX_LINE_BYTES} bytes")
        left = time.monotonic()
        try:
            for line in lines:
                for message in decode_line(line):
                    # A save can take minutes, and the earlier responses must not wait for it.
                    if message.save or message.commit:
                        responses.flush()
                    responses.batch += _serve(message, handlers, responses)
                if responses.batch and time.monotonic() - left > _MAX_BATCH_DELAY_S:
                    responses.flush()
                    left = time.monotonic()
        finally:
            # Also if a later value has failed.
            responses.flush()


def _receiver(connection: socket.socket, on_idle: Callable[[], None] | None) -> Callable[[], bytes]:
    """Returns a function that waits for the next chunk, and meanwhile calls `on_idle` periodically."""
    receive = partial(connection.recv, 65_536)
    # Only an external application uses TLS, and that has no `Database`.
    if on_idle is None or isinstance(connection, ssl.SSLSocket):
        return receive
    poller = select.poll()
    poller.register(connection, select.POLLIN)

    def receive_when_ready() -> bytes:
        while not poller.poll(_IDLE_CHECK_MS):
            on_idle()
        return receive()

    return receive_when_ready


def _serve(message: Received, handlers: Handlers, responses: _Responses) -> bytes:
    if message.save or message.load:
        return _save_or_load(message, handlers, responses)
    if message.type == ERROR:
        print(f"error from the node: {message.error}", file=sys.stderr, flush=True)
    return execute(message, handlers) if message.type == LOG_RESPONSE else b""


def execute(message: Received, handlers: Handlers) -> bytes:
    """Handles a commit, a write, a read, an alarm or a call's result, and returns the response."""
    if handlers.transaction is None:
        return _apply(message, handlers)
    try:
        return handlers.transaction.serve(message, lambda: _apply(message, handlers))
    except OSError as error:
        # `run_app` would report it as a failure of the connection.
        raise RuntimeError(f"the database failed at entry {message.entry}") from error


def _save_or_load(message: Received, handlers: Handlers, responses: _Responses) -> bytes:
    """Saves or loads a snapshot and returns the line that reports success or the error. The line of a
    background save is sent later.
    """
    if message.save and handlers.transaction is not None:
        handlers.transaction.require_commits()
    if message.load and handlers.transaction is not None and handlers.transaction.before_load is not None:
        handlers.transaction.before_load(message)
    try:
        keep = handlers.save if message.save else handlers.load
        if keep is None:
            raise TypeError("the application has no save and load handlers")
        write = keep(message.save or message.load)
        # Earlier releases ignored the result, which may be a callable object such as the state itself.
        if message.save and (inspect.isroutine(write) or isinstance(write, partial)):
            threading.Thread(target=_finish_save, args=(message, write, handlers.digest, responses), daemon=True).start()
            return b""
    except LocalFailure:
        raise
    except Exception as error:
        return _file_response(message, error)
    return _file_response(message, digest=_digest_of(message.save, handlers.digest))


def _finish_save(message: Received, write: Callable[[], Any], digest: Digest | None, responses: _Responses) -> None:
    try:
        write()
        response = _file_response(message, digest=_digest_of(message.save, digest))
    except BaseException as error:  # includes SystemExit, which would end only this thread
        response = _file_response(message, error)
    with suppress(OSError):  # the main thread detects a closed connection
        responses.send(response)


def _digest_of(path: str, digest: Digest | None) -> str:
    """Returns the hash of the application's digest. It is empty if there is none, which does not fail the save."""
    if digest is None or not path:
        return ""
    try:
        result = digest(path)
        return hashlib.sha256(result.encode(errors="surrogatepass") if isinstance(result, str) else result).hexdigest()
    except (Exception, SystemExit):
        print(f"cannot compute the digest of {path}: {traceback.format_exc()}", end="", file=sys.stderr, flush=True)
        return ""


def _file_response(message: Received, error: BaseException | None = None, digest: str = "") -> bytes:
    done = {"type": APP_RESPONSE, "entry": message.entry, "save": message.save, "load": message.load}
    if error is None:
        return encode_line({**done, "digest": digest})
    traceback.print_exception(type(error), error, error.__traceback__)
    return encode_line({**done, "value": str(error) or type(error).__name__})


def _apply(message: Received, handlers: Handlers) -> bytes:
    if handlers.later is not None and not message.time_ms:
        raise ProtocolError("the `later` handler needs timestamps, which this older node does not send; upgrade the node")
    actions = PendingActions() if handlers.later is not None and not message.read else None
    request = request_of(message, actions)
    failure = None
    try:
        value = _answer(message, request, handlers)
        if not isinstance(value, str):
            raise TypeError(f"the handler returned {type(value).__name__} at entry {message.entry}, not a str")
    except AppError as error:
        value, actions = f"error: {error}", None
    except LocalFailure:
        raise
    except Exception as error:
        failure = error
    request._actions = None  # later alarms and calls would be lost
    if failure is not None:
        value = _failure_response(message, failure, handlers)
    if message.noset:
        return b""
    asked = {"id": message.id, "no": message.no}
    answer = {"type": APP_RESPONSE, "request": asked, "entry": message.entry, "value": value, "read": message.read}
    if isinstance(failure, HandlerFailure):
        return encode_line({**answer, "failed": True})
    if actions is not None:
        answer.update(value=actions.fit(value), later=actions.later, call=actions.call)
    return encode_line(answer)


def _failure_response(message: Received, failure: Exception, handlers: Handlers) -> str:
    """Logs a handler's exception, and returns the response. Fails if the state may be partly changed."""
    is_undone = isinstance(failure, HandlerFailure)
    error = failure.error if isinstance(failure, HandlerFailure) else failure
    if handlers.on_failure is not None:
        handlers.on_failure(error)
    if isinstance(failure, ActionLimitError):
        print(f"the handler stopped at entry {message.entry}: {error}", file=sys.stderr, flush=True)
        return f"error: {error}"
    if not (is_undone or message.read):
        raise RuntimeError(f"the handler failed at entry {message.entry}") from error
    # The response has no details, because they may differ between nodes.
    failed = _READ_FAILED if message.read else "the handler failed"
    heading = f"{failed} {_occasion_of(message)}" if is_undone else failed
    print(f"{heading}: {''.join(traceback.format_exception(error))}", end="", file=sys.stderr, flush=True)
    return f"error: {failed}"


def _occasion_of(message: Received) -> str:
    if not message.later:
        return f"at entry {message.entry}"
    what = f'the result "{message.outcome}" of the call "{message.called}"' if message.called else "an alarm"
    return f"at entry {message.entry}, {what}"


def _answer(message: Received, request: AppRequest, handlers: Handlers) -> str:
    if message.later and handlers.later is not None:
        handlers.later(message.value, request)
        return ""
    return ((message.read and handlers.read) or handlers.handle)(message.value, request)


def run_app(
    handle: AppHandler,
    read: AppHandler | None = None,
    save: StateFile | None = None,
    load: StateFile | None = None,
    first: int = 0,
    credentials: str | None = None,
    later: LaterHandler | None = None,
    database: Database | None = None,
    digest: Digest | None = None,
) -> NoReturn:
    """Runs an application process: parses its flags, serves the node and exits. The exit code is 0 when
    the node closes the connection, and 1, with the reason on stderr, when the node is unreachable or
    the handler fails. Standard output is line-buffered. The arguments are those of `serve_app`.
    """
    if isinstance(sys.stdout, io.TextIOWrapper):
        # An unencodable value, such as a lone surrogate, would otherwise crash the application on every node.
        sys.stdout.reconfigure(line_buffering=True, errors="backslashreplace")
    try:
        find_credentials(credentials)
        node = read_app_address(sys.argv[1:], os.environ)
    except ValueError as error:
        sys.exit(str(error))
    try:
        serve_app(node, handle, read, save, load, first, credentials, later, database, digest)
    except OSError as error:
        sys.exit(f"cannot connect to the node at {format_server(node)}: {error}")
    except ProtocolError as error:
        sys.exit(str(error))
    except LocalFailure as error:
        traceback.print_exc()
        sys.exit(error.exit_code)
    except Exception:
        traceback.print_exc()
        sys.exit(1)
    sys.exit(0)
