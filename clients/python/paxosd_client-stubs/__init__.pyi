"""Type stubs for paxosd_client. A single-file module cannot carry a py.typed marker."""

from _paxosd.app import (
    AppHandler as AppHandler,
    Database as Database,
    read_app_address as read_app_address,
    run_app as run_app,
    serve_app as serve_app,
)
from _paxosd.async_client import (
    AsyncClient as AsyncClient,
)
from _paxosd.client import (
    Client as Client,
)
from _paxosd.core import (
    ASK_AGAIN as ASK_AGAIN,
    GO_ELSEWHERE as GO_ELSEWHERE,
    NUMBER_WINDOW as NUMBER_WINDOW,
)
from _paxosd.errors import (
    ERROR_CODES as ERROR_CODES,
    Answer as Answer,
    AppError as AppError,
    Asked as Asked,
    DefiniteError as DefiniteError,
    ExecutedError as ExecutedError,
    ProtocolError as ProtocolError,
    RequestError as RequestError,
    Session as Session,
    UnknownOutcomeError as UnknownOutcomeError,
    certainty_of as certainty_of,
    request_error as request_error,
)
from _paxosd.leader_finder import (
    MAX_REDIRECTS as MAX_REDIRECTS,
    SESSION_OVER as SESSION_OVER,
)
from _paxosd.handshake import (
    UNREACHABLE as UNREACHABLE,
)
from _paxosd.messages import (
    APP_RESPONSE as APP_RESPONSE,
    CLIENT_APP as CLIENT_APP,
    CLIENT_CONN as CLIENT_CONN,
    CLIENT_CONNECT_REQUEST as CLIENT_CONNECT_REQUEST,
    CLIENT_REDIRECT as CLIENT_REDIRECT,
    CLIENT_REQUEST as CLIENT_REQUEST,
    CLIENT_RESPONSE as CLIENT_RESPONSE,
    ERROR as ERROR,
    LOG_RESPONSE as LOG_RESPONSE,
    MAX_LINE_BYTES as MAX_LINE_BYTES,
    MAX_SAFE_INTEGER as MAX_SAFE_INTEGER,
    MAX_VALUE_COST as MAX_VALUE_COST,
    Received as Received,
    Server as Server,
    decode_line as decode_line,
    encode_line as encode_line,
    format_server as format_server,
    parse_error_text as parse_error_text,
    parse_servers as parse_servers,
    to_json as to_json,
    value_cost as value_cost,
    well_formed as well_formed,
)
from _paxosd.pending import (
    FIRST_BACKOFF_MS as FIRST_BACKOFF_MS,
    LONGEST_BACKOFF_MS as LONGEST_BACKOFF_MS,
    backoff_ms as backoff_ms,
)
from _paxosd.requests import (
    AppRequest as AppRequest,
)
from _paxosd.sqlite_app import (
    SqliteApp as SqliteApp,
)
from _paxosd.testing import (
    PendingAlarm as PendingAlarm,
    PendingCall as PendingCall,
    TestDriver as TestDriver,
)
from _paxosd.watch import (
    WatchEvent as WatchEvent,
)
