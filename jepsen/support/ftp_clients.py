"""Drives curl, lftp and ftplib. Each verifies the server's certificate."""

import contextlib
import ftplib
import select
import socket
import ssl
import struct
from dataclasses import dataclass
from pathlib import Path

import pytest

# A password of 72 bytes keeps its cheap bcrypt hash after a login.
PASSWORD = "password" * 9
TIMEOUT_SECONDS = 60


@dataclass(frozen=True)
class Listener:
    """An address that serves FTP. Clients use TLS there unless `tls` is `off`."""

    host: str
    port: int
    tls: str
    certificate: Path

    @property
    def address(self):
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def url(self):
        return f"{'ftps' if self.tls == 'implicit' else 'ftp'}://{self.address}"

    def curl(self, username, path, *words):
        """Returns a command line of curl."""
        tls = [] if self.tls == "off" else ["--ssl-reqd", "--cacert", self.certificate]
        return [
            "curl",
            "-q",
            "-sS",
            "--noproxy",
            "*",
            "-u",
            f"{username}:{PASSWORD}",
            *tls,
            *words,
            f"{self.url}/{path}",
        ]

    def lftp(self, username, script):
        """Returns a command line of lftp, which stops at the first failure and does not retry."""
        tls = "ftp:ssl-allow no" if self.tls == "off" else "ftp:ssl-force yes"
        settings = [tls, f"ssl:ca-file {self.certificate}", "ftp:proxy ''", "cmd:fail-exit yes", "net:max-retries 1"]
        start = "".join(f"set {setting}; " for setting in [*settings, "log:enabled/xfer no"])
        return ["lftp", "--norc", "-c", f"{start}open -u {username},{PASSWORD} {self.url}; {script}"]

    def log_in(self, username, binary=True, **options):
        ftp = Ftp(self, **options)
        ftp.login(username, PASSWORD, secure=self.tls != "off")
        if self.tls != "off":
            ftp.prot_p()
        if binary:
            ftp.voidcmd("TYPE I")
        return ftp


class Ftp(ftplib.FTP_TLS):
    """ftplib's client with implicit TLS and session reuse. Bytes that are not UTF-8 need `encoding="latin-1"`."""

    def __init__(self, listener, version=None, reuse=False, source=None, encoding="utf-8"):
        """Connects and reads the greeting."""
        context = ssl.create_default_context(cafile=listener.certificate)
        context.options &= ~ssl.OP_IGNORE_UNEXPECTED_EOF
        if version:
            context.minimum_version = context.maximum_version = version
        source_address = source and (source, 0)
        super().__init__(context=context, timeout=TIMEOUT_SECONDS, source_address=source_address, encoding=encoding)
        self.host, self.reuse = listener.host, reuse
        self.sock = self.dial(listener.port)
        if listener.tls == "implicit":
            self.sock = context.wrap_socket(self.sock, server_hostname=self.host)
        self.af, self.file = self.sock.family, self.sock.makefile("r", encoding=encoding)
        self.welcome = self.getresp()

    def dial(self, port):
        line = socket.create_connection((self.host, port), self.timeout, self.source_address)
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return line

    def protect(self, data):
        """Starts TLS on a data connection, after PROT P. An end without `close_notify` then raises an error."""
        if not self._prot_p:
            return data
        session = self.sock.session if self.reuse else None
        return self.context.wrap_socket(data, server_hostname=self.host, session=session, suppress_ragged_eofs=False)

    def ntransfercmd(self, cmd, rest=None):
        data, size = ftplib.FTP.ntransfercmd(self, cmd, rest)
        data.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self.protect(data), size

    def ask(self, command):
        """Returns the reply, whatever its code."""
        self.putcmd(command)
        return self.getmultiline()

    def expect(self, *steps):
        """Sends each step's command, and asserts how its reply begins."""
        for command, start in steps:
            reply = self.ask(command)
            assert reply.startswith(str(start)), f"{command[:80]!r} got {reply!r}, not {start}"

    def codes(self, count):
        """Returns the codes of the next replies."""
        return [int(self.getmultiline()[:3]) for _ in range(count)]

    def assert_closed(self):
        pytest.raises((EOFError, ConnectionError), self.getline)

    def finish(self, data):
        """Ends a data connection in order, and returns the transfer's reply or raises its error."""
        with data, contextlib.suppress(OSError):
            if isinstance(data, ssl.SSLSocket):
                data.unwrap()

        clear_openssl_errors()
        return self.voidresp()

    def write(self, name, content, verb="STOR", at=None):
        data = self.transfercmd(f"{verb} {name}", at)
        with contextlib.suppress(ConnectionError, ssl.SSLError):  # The reply has the reason.
            data.sendall(content)
        return self.finish(data)

    def read(self, name, verb="RETR", at=None):
        data = self.transfercmd(f"{verb} {name}" if name else verb, at)
        content = read_all(data)
        self.finish(data)
        return content

    def leave(self):
        self.close()


def read_all(line):
    return b"".join(iter(lambda: line.recv(1 << 20), b""))


def reset(line):
    """Closes a socket with a TCP reset."""
    line.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    line.close()


def await_reset(line, seconds=TIMEOUT_SECONDS):
    """Waits for a TCP reset, without reading. An orderly close does not count."""
    poll = select.poll()
    poll.register(line, select.POLLHUP)
    assert poll.poll(seconds * 1000), "the connection was not reset"


def clear_openssl_errors():
    """Python can keep a reset of one TLS connection queued, and report it for the next. A failing call clears it."""
    with contextlib.suppress(ssl.SSLError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).set_ciphers("no such cipher")


def refused(pattern, call, *arguments, **options):
    """Asserts that the call fails with a reply that begins with the pattern."""
    pytest.raises(ftplib.Error, call, *arguments, **options).match(f"^{pattern}")
