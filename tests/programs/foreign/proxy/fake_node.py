"""A server that answers HAProxy's checks as a node does, and leaves all other connections to the test."""

import ctypes
import socket
import struct
from contextlib import ExitStack, suppress
from queue import Queue

from cluster import background
from servers import HOST, Target

# Linux's numbers, which Python doesn't export.
SO_ATTACH_FILTER, SO_DETACH_FILTER, BPF_RET = 26, 27, 6


def drop_packets(connection: socket.socket) -> None:
    """Makes this socket lose every packet that comes for it, as a broken network does."""
    keep_no_byte = ctypes.create_string_buffer(struct.pack("HBBI", BPF_RET, 0, 0, 0))
    connection.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(keep_no_byte)))


def accept_packets(connection: socket.socket) -> None:
    connection.setsockopt(socket.SOL_SOCKET, SO_DETACH_FILTER, 0)


class FakeNode:
    """`requests` gets each client's connection, after its first bytes were read. `status` is the answer to `/readyz`."""

    def __init__(self, stack: ExitStack) -> None:
        self.listener = stack.enter_context(socket.create_server((HOST, 0)))
        stack.callback(self.listener.shutdown, socket.SHUT_RDWR)
        self.target = Target(*self.listener.getsockname())
        self.requests: Queue[socket.socket] = Queue()
        self.status = 200
        background(self.accept)

    def accept(self) -> None:
        with suppress(OSError):
            while True:
                background(self.serve, self.listener.accept()[0])

    def serve(self, connection: socket.socket) -> None:
        with suppress(OSError), connection:
            first = connection.recv(4096)
            if first.startswith(b"GET /readyz "):
                connection.sendall(b"HTTP/1.1 %d \r\nContent-Length: 0\r\n\r\n" % self.status)
            elif first:
                self.requests.put(connection.dup())
