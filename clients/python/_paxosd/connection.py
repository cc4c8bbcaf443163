"""A message-oriented connection to a node."""

import asyncio
import os
import socket
from collections.abc import Callable
from typing import Any, cast

from .credentials import Credentials
from .errors import ProtocolError
from .lookup import look_up
from .messages import (
    CLIENT_CONN,
    CLIENT_REDIRECT,
    MAX_LINE_BYTES,
    Received,
    Server,
    decode_line,
    encode_line,
    servers_in,
)
from .process import current_process


class ClusterInfo:
    """The cluster name and member addresses that a client has discovered, shared by all its connections.
    It outlives their event loop and a fork. Several threads may use it.
    """

    def __init__(self) -> None:
        # The cluster name. Empty until a node has sent one.
        self.cluster = ""
        # The latest member addresses. The configured servers may all be replaced eventually.
        self.members: list[Server] = []
        # Alternate addresses of host names. They are tried like other servers, because the first address may
        # be unroutable or accept connections without responding.
        self.others: dict[Server, list[Server]] = {}

    def redirected(self, message: Received) -> None:
        """Records the leader's IP address from a redirect, for clients that cannot resolve its host name."""
        if message.leaderhost and message.leaderport.isdecimal():
            port = int(message.leaderport)
            self.others[message.leaderaddress, port] = [(message.leaderhost, port)]

    def moved(self, message: Received) -> None:
        """Records the member addresses from a handshake, a membership notification or a response."""
        if message.members:
            self.members = servers_in(message.members)

    def with_members(self, servers: list[Server]) -> list[Server]:
        """Returns the given servers and the discovered members."""
        return list(dict.fromkeys([*servers, *self.members]))

    def with_alternates(self, servers: list[Server]) -> list[Server]:
        """Returns the given servers, the discovered members and their alternate addresses."""
        others = [other for found in list(self.others.values()) for other in found]
        return list(dict.fromkeys([*self.with_members(servers), *others]))


class Connection(asyncio.Protocol):
    """A connection to a node. `on_closed` is called once, and no message follows it."""

    def __init__(
        self,
        server: Server,
        on_message: Callable[[Received], None],
        on_closed: Callable[[str], None],
        credentials: Credentials | None = None,
        cluster_info: ClusterInfo | None = None,
    ) -> None:
        self.server = server
        self._credentials = credentials
        self._identity = credentials.newest() if credentials is not None else None
        # The token and cluster name to add to the first message. Nodes of other clusters refuse it.
        self._first: dict[str, str] = {}
        if self._identity is not None:
            self._first["token"] = self._identity.token
        if cluster_info is not None and cluster_info.cluster:
            self._first["cluster"] = cluster_info.cluster
        self.on_message = on_message
        self.on_closed = on_closed
        # Lines that wait until the connection is open, and then until the loop has run its ready callbacks,
        # because a system call for each would cost more than encoding it.
        self._output: list[bytes] = []
        self._cluster_info = cluster_info
        self._socket: socket.socket | None = None
        self._transport: asyncio.Transport | None = None
        self._rest = bytearray()
        self._searched = 0
        self._is_dropped = False
        # The file status of the socket, which identifies it after its descriptor has been reused.
        self._status: os.stat_result | None = None
        self._process = current_process()
        self._process.resources.add(self)

    @property
    def _over(self) -> bool:
        return self._is_dropped or self._process is not current_process()

    async def open(self) -> None:
        """Connects to the first address of the server that accepts. Raises only on cancellation."""
        reasons = []
        try:
            found = await look_up(self.server)
            if self._cluster_info is not None:
                self._cluster_info.others[self.server] = [address[:2] for *_, address in found[1:]]
            for family, kind, protocol, _, address in found:
                if self._over:
                    return
                self._socket = socket.socket(family, kind, protocol)
                if hasattr(os, "fork"):
                    self._status = os.fstat(self._socket.fileno())
                try:
                    await self._connect(self._socket, address)
                    return
                except OSError as error:
                    # Each event loop implementation words this error differently.
                    reason = os.strerror(error.errno) if error.errno else str(error)
                    if self._credentials is not None:
                        reason = self._credentials.explain(error)
                    self._close_socket()
                    reasons.append(reason if len(found) == 1 else f"{reason} ({address[0]})")
        except OSError as error:
            reasons.append(error.strerror or str(error))
        except asyncio.CancelledError:
            self._close_socket()
            raise
        self._end(", ".join(reasons) or "no address")

    async def _connect(self, own: socket.socket, address: Any) -> None:
        own.setblocking(False)
        own.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        loop = asyncio.get_running_loop()
        await loop.sock_connect(own, address)
        if self._identity is None:
            await loop.create_connection(lambda: self, sock=own)
        else:
            await loop.create_connection(lambda: self, sock=own, ssl=self._identity.context, server_hostname=self._identity.name)

    def _close_socket(self) -> None:
        if self._socket is not None:
            self._socket.close()
        self._socket = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # The transports of loops such as uvloop do not derive from the asyncio classes.
        self._transport = cast(asyncio.Transport, transport)
        if self._over:
            return self._transport.abort()
        self._flush()

    def data_received(self, data: bytes) -> None:
        self._rest += data
        while not self._over:
            end = self._rest.find(b"\n", self._searched)
            if end < 0:
                self._searched = len(self._rest)
                if self._searched > MAX_LINE_BYTES:
                    self._end(f"the node sent a line longer than {MAX_LINE_BYTES} bytes")
                return
            line = bytes(self._rest[:end])
            del self._rest[: end + 1]
            self._searched = 0
            self._take(line)

    def _take(self, line: bytes) -> None:
        try:
            messages = decode_line(line)
        except ProtocolError as error:
            return self._end(f"invalid message from the node: {error}")
        for message in messages:
            if message.type == CLIENT_REDIRECT and self._cluster_info is not None:
                self._cluster_info.redirected(message)
            if (message.type == CLIENT_CONN or message.read) and self._cluster_info is not None:
                self._cluster_info.moved(message)
            if not self._over:
                self.on_message(message)

    def eof_received(self) -> None:
        self._end("the node closed the connection")

    def connection_lost(self, exc: Exception | None) -> None:
        self._end(str(exc) if exc else "the node closed the connection")

    def send(self, message: dict[str, Any]) -> None:
        if self._over:
            return
        if self._first:
            message = {**message, **self._first}
            self._first = {}
        self._output.append(encode_line(message))
        if self._transport is not None and len(self._output) == 1:
            asyncio.get_running_loop().call_soon(self._flush)

    def _flush(self) -> None:
        output, self._output = self._output, []
        if output and self._transport is not None and not self._over:
            self._transport.write(b"".join(output))

    def drop(self) -> None:
        """Closes the connection without notifying its owner."""
        self._flush()
        self._is_dropped = True
        if self._transport is not None:
            self._transport.abort()

    def abandon(self) -> None:
        """Closes the socket after the event loop has closed, when the transport is unusable."""
        self._is_dropped = True
        self._close_socket()

    def disown(self) -> None:
        """Closes a forked child's copy of the socket, or the node would not see the parent close it. The
        descriptor stays allocated, because the parent's event loop has it registered.
        """
        if self._socket is None or self._status is None:
            return
        try:
            descriptor = self._socket.fileno()
            if os.path.samestat(os.fstat(descriptor), self._status):
                with open(os.devnull, "rb") as null:
                    os.dup2(null.fileno(), descriptor, inheritable=False)
        except OSError:
            pass  # the socket is already closed

    def _end(self, reason: str) -> None:
        if self._over:
            return
        # Some event loops reject a write to a transport that has closed.
        self._output = []
        self.drop()
        self.on_closed(reason)
