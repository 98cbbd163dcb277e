"""A blocking connection for `http.client`, with or without TLS, on an `OwnSocket`.

A standard socket reads from its descriptor after a long wait, when the number may be another's.
"""

import errno
import io
import os
import select
import socket
import ssl
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

from .._own_time import own_time
from .._sockets import OwnSocket

T = TypeVar("T")

# Closing a descriptor ends no wait for it.
_CHECK_EVERY = 1.0
_READ_BYTES = 64 * 1_024


def connect(host: str, port: int, timeout: float) -> OwnSocket:
    """Tries the addresses of a host in turn, or raises `OSError`."""
    failure = OSError("the name has no address")
    for family, *_, address in socket.getaddrinfo(host, port, type=socket.SOCK_STREAM):
        sock = None
        try:
            sock = OwnSocket(family)
            with suppress(BlockingIOError):
                sock.connect(address)
            if not _wait(sock, timeout, to_write=True):
                raise TimeoutError("timed out")
            if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
                raise _error_of(code)
            return sock
        except OSError as error:
            failure = error
            if sock is not None:
                sock.close()
    raise failure


class Stream:
    """Has the methods of a socket that `HTTPConnection` uses."""

    def __init__(self, sock: OwnSocket, timeout: float) -> None:
        self.timeout, self._sock = timeout, sock
        self._tls: ssl.SSLObject | None = None
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()

    def start_tls(self, context: ssl.SSLContext, host: str) -> None:
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
        self._through_tls(self._tls.do_handshake)

    def sendall(self, data: bytes) -> None:
        if self._tls is not None:
            self._tls.write(data)
            data = self._outgoing.read()
        self._send(data)

    def recv(self, size: int) -> bytes:
        if (tls := self._tls) is None:
            return self._receive(size)
        try:
            return self._through_tls(lambda: tls.read(size))
        except ssl.SSLEOFError:
            return b""

    def makefile(self, _mode: str) -> io.BufferedIOBase:
        return io.BufferedReader(_Reader(self))

    def close(self) -> None:
        """Leaves the socket to its owner, because a response may still be read."""

    def _through_tls(self, step: Callable[[], T]) -> T:
        while True:
            with suppress(ssl.SSLWantReadError):
                return step()
            self._send(self._outgoing.read())
            if data := self._receive(_READ_BYTES):
                self._incoming.write(data)
            else:
                self._incoming.write_eof()

    def _send(self, data: bytes) -> None:
        while data:
            data = data[self._when_ready(self._sock.send, data, to_write=True) :]

    def _receive(self, size: int) -> bytes:
        return bytes(self._when_ready(self._sock.recv, size, to_write=False))

    def _when_ready(self, call: Callable[[Any], T], argument: object, *, to_write: bool) -> T:
        until = own_time.monotonic() + self.timeout
        while True:
            with suppress(BlockingIOError):
                return call(argument)
            if (left := until - own_time.monotonic()) <= 0:
                raise TimeoutError("timed out")
            _wait(self._sock, min(left, _CHECK_EVERY), to_write=to_write)


class _Reader(io.RawIOBase):
    def __init__(self, stream: Stream) -> None:
        self._stream = stream

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._stream.recv(min(len(buffer), _READ_BYTES))
        buffer[: len(data)] = data
        return len(data)


def _error_of(code: int) -> OSError:
    if sys.platform == "win32":
        # `os.strerror` has no texts for the codes of Windows' sockets.
        return OSError(code, errno.errorcode.get(code, "the connect failed"))
    return OSError(code, os.strerror(code))


def _wait(sock: OwnSocket, timeout: float, *, to_write: bool) -> bool:
    """Lets other greenlets run: gevent patches `poll`, and eventlet leaves only its `select`."""
    if sys.platform != "win32" and hasattr(select, "poll"):
        poll = select.poll()
        poll.register(sock, select.POLLOUT if to_write else select.POLLIN)
        return bool(poll.poll(timeout * 1_000))
    readers, writers = ([], [sock]) if to_write else ([sock], [])
    # Windows reports a failed connect only in the third list.
    return any(select.select(readers, writers, writers, timeout))
