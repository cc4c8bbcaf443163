"""Client files: the token that a client presents and the CA certificates that authenticate the nodes."""

import os
import re
import ssl
import stat
from collections.abc import Mapping
from typing import Any

from .messages import without_secrets

# The environment variable that holds the default path of the client file.
VARIABLE = "PAXOSD_CLIENT"
# The name expected in node certificates unless the client file specifies another.
NODE_NAME = "paxosd"
# Large enough for a corporate CA bundle of a few hundred kilobytes. Bounds the read if the path is wrong.
MAX_FILE_BYTES = 1024 * 1024
# Permission bits for users other than the owner and the group.
OTHERS = 0o007

# OpenSSL's codes for certificates that are expired or not yet valid.
TIME_CODES = {9, 10}


class Identity:
    """A client's token and TLS configuration. Not a tuple, whose repr would reveal the token."""

    def __init__(self, token: str, name: str, context: ssl.SSLContext) -> None:
        self.token = token
        # The name expected in node certificates, at any address.
        self.name = name
        self.context = context


class Credentials:
    """A client file created by `paxosd key client`. The file is checked for changes at each connection, so
    it can be replaced without a restart.
    """

    def __init__(self, path: str) -> None:
        self.path = path
        self._identity: Identity | None = None
        # File metadata that detects a change since the last read.
        self._stamp: tuple[Any, ...] = ()

    def read(self) -> Identity:
        """Reloads the file if it has changed. Raises ValueError with the cause and the remedy."""
        try:
            # Opening must not block if the path is a FIFO without a writer.
            file = os.open(self.path, os.O_RDONLY | getattr(os, "O_NONBLOCK", 0))
        except OSError as error:
            is_absent = isinstance(error, FileNotFoundError)
            why = "no such file" if is_absent else f"open failed ({error.strerror})"
            raise ValueError(f"cannot read client file {self.path}: {why}") from error
        try:
            found = os.fstat(file)
            stamp = (found.st_ino, found.st_mtime_ns, found.st_size, found.st_mode)
            if self._identity is None or stamp != self._stamp:
                self._check(found)
                with open(file, "rb", closefd=False) as opened:
                    self._identity = self._parse(self._decode(opened.read()))
                self._stamp = stamp
            return self._identity
        finally:
            os.close(file)

    def newest(self) -> Identity:
        """Like `read`, but returns the last valid contents if the file has become unreadable."""
        try:
            return self.read()
        except ValueError:
            if self._identity is None:
                raise
            return self._identity

    @property
    def reads_only(self) -> bool:
        """Whether the role of the token forbids sessions."""
        return self._identity is not None and re.match(r"pxt1\.(read|app)\.", self._identity.token) is not None

    def explain(self, error: OSError) -> str:
        """Describes a connection error and its remedy."""
        if isinstance(error, ssl.SSLCertVerificationError):
            if error.verify_code in TIME_CODES:
                return "the node's certificate is expired or not yet valid; check the system clock"
            if self._identity is not None and self._identity.name != NODE_NAME:
                how = "start the node with --tls-cert and --tls-key, or create the client file without --name"
                what = f"the node has no certificate for {self._identity.name} from a CA trusted by {self.path}"
                return f"{what}; {how}"
            how = "the file belongs to another cluster, or the cluster key was rotated"
            return f"the node's certificate does not match {self.path}: {how}"
        # A node without a cluster key responds in plain text or not at all.
        if isinstance(error, (ssl.SSLError, ConnectionResetError)):
            return "TLS handshake failed: the node has no key and needs no client file, or this is not a paxosd node"
        return error.strerror or str(error)

    def _check(self, found: os.stat_result) -> None:
        if not stat.S_ISREG(found.st_mode):
            raise ValueError(f"{self.path} is not a file")
        if os.name == "posix" and found.st_mode & OTHERS:
            raise ValueError(f"{self.path} is accessible to other users; run: chmod o= {self.path}")
        if found.st_size > MAX_FILE_BYTES:
            raise ValueError(f"{self.path} is too large for a client file")

    def _decode(self, data: bytes) -> str:
        """Decodes UTF-8, removes a byte-order mark and trailing whitespace, and converts line endings to LF."""
        try:
            return b"\n".join(line.rstrip() for line in data.splitlines()).decode("utf-8-sig")
        except UnicodeDecodeError:
            raise ValueError(f"{self.path} is not UTF-8 text; save it as UTF-8") from None

    def _parse(self, text: str) -> Identity:
        if re.search(r"^\s*pxk1\.", text, re.MULTILINE):
            how = '"paxosd key client" creates a client file from it'
            raise ValueError(f"{self.path} contains a cluster key, which is only for nodes; {how}")
        token = re.search(r"^token (pxt1\.[\w.-]+)\s*$", text, re.MULTILINE | re.ASCII)
        certificates = re.findall(
            "^-----BEGIN CERTIFICATE-----$[^-]*^-----END CERTIFICATE-----$", text, re.MULTILINE
        )
        name = re.search(r"^name ([\w.-]+)\s*$", text, re.MULTILINE | re.ASCII)
        if token is None or not (certificates or name):
            how = '"paxosd key client" writes a line "token …" and certificates'
            raise ValueError(f"{self.path} is not a client file or is truncated: {how}")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        try:
            if certificates:
                context.load_verify_locations(cadata="\n".join(certificates))
            else:
                context.load_default_certs()
        except ssl.SSLError as error:
            raise ValueError(f"the certificates in {self.path} are invalid; copy the file again") from error
        return Identity(token.group(1), name.group(1) if name else NODE_NAME, context)


# Client files by path, so that all clients of a process share one TLS context.
_files: dict[str, Credentials] = {}


def find_credentials(path: str | None, env: Mapping[str, str] = os.environ) -> Credentials | None:
    """Returns the client file at `path`, or by default the one in PAXOSD_CLIENT. Returns None if the path
    is unset or empty. Raises ValueError if the file is invalid.
    """
    named = env.get(VARIABLE, "") if path is None else os.fspath(path)
    if not named:
        return None
    if without_secrets(named) != named:
        raise ValueError("expected the path of a client file but got a token; pass the file that contains it")
    file = _files.get(named) or Credentials(named)
    file.read()
    _files[named] = file
    return file


def advise(code: str, text: str, credentials: Credentials | None) -> str:
    """Adds the remedy to an authentication error if the client has no credentials."""
    if code != "not-allowed" or credentials is not None or not re.search(r"\b(token|TLS)\b", text):
        return text
    return f'{text}; specify a client file with "credentials", {VARIABLE} or --as'
