"""Sockets that notice when the program has closed their descriptors, as `os.closerange` does.

The program's next files get the same numbers, and the library must not read, write or close those.
"""

import errno
import os
import socket
import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from socket import socket as system_socket
else:
    # Neither gevent nor eventlet patches this class.
    from _socket import socket as system_socket

# Linux gives each socket a number that it never uses again.
_SO_COOKIE = 57


def _checked(name: str) -> Any:
    # Windows has no `sendmsg`, and asyncio doesn't call it there.
    method: Any = getattr(system_socket, name, None)

    def call(sock: "OwnSocket", *arguments: object) -> object:
        sock.check()
        return method(sock, *arguments)

    return call


class OwnSocket(system_socket):
    """A stream socket that doesn't block, and that any thread may use."""

    _identity: object = None

    def __init__(self, family: int = -1, *, fileno: int | None = None) -> None:
        super().__init__(family, socket.SOCK_STREAM, 0, fileno)
        self._identity = self._identify()
        self.setblocking(False)

    recv = _checked("recv")
    recv_into = _checked("recv_into")
    send = _checked("send")
    sendmsg = _checked("sendmsg")
    setblocking = _checked("setblocking")
    shutdown = _checked("shutdown")

    def is_intact(self) -> bool:
        """Says whether the descriptor still leads to this socket."""
        try:
            return self._identify() == self._identity
        except OSError:
            return False

    def check(self) -> None:
        if not self.is_intact():
            raise OSError(errno.EBADF, "the program has closed the socket's descriptor")

    def close(self) -> None:
        if self.is_intact():
            super().close()
        else:
            self.detach()

    def __del__(self) -> None:
        # The inherited finalizer would close the descriptor unchecked.
        if self._identity is not None and self.fileno() >= 0:
            self.close()

    def _identify(self) -> object:
        if sys.platform == "win32":
            # A socket is no descriptor there.
            return self.fileno()
        if sys.platform == "linux":
            # Unlike `fstat`, this doesn't give the interpreter's lock away.
            try:
                return self.getsockopt(socket.SOL_SOCKET, _SO_COOKIE, 8)
            except OSError:
                pass
        found = os.fstat(self.fileno())
        return found.st_dev, found.st_ino


def take_over(sock: socket.socket) -> OwnSocket:
    return OwnSocket(fileno=sock.detach())
