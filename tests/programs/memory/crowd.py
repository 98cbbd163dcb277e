"""Many raw connections to one node, and the bytes of the requests of each protocol."""

import itertools
import re
import socket
import ssl
import struct
from collections.abc import Iterable
from contextlib import suppress

from cluster import Node
from servers import HANG_SECONDS, HOST

# The policy gives one address only half of each limit, so the connections come from many addresses of the loopback network.
SOURCES = itertools.cycle(f"127.0.1.{number}" for number in range(1, 65))
# The last alternative is a response of ZooKeeper with the error OperationTimeout.
REFUSAL = re.compile(rb"over_limit|overloaded|client_bytes_max|_connections_max|are taken|Max\b|\x00{3}\x10.{12}\xff{3}\xf9", re.DOTALL)
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
HTTP2_WINDOW_UPDATE = bytes([0, 0, 4, 8, 0, 0, 0, 0, 0])
HTTP2_FRAME_BYTES = 16384
ZOOKEEPER_CONNECT = struct.pack(">iiqiqi16s?", 45, 0, 0, 600_000, 0, 16, b"", False)


class Peer:
    """One connection. A node that closes it has refused it."""

    def __init__(self, node: Node, tls: ssl.SSLContext | None) -> None:
        self.socket, self.is_refused = socket.socket(), False
        # A small buffer leaves unread replies at the node, and a reset leaves no port in TIME_WAIT.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        # The first request after a TLS handshake would otherwise wait 40 ms for an acknowledgement.
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.settimeout(HANG_SECONDS)
        self.socket.bind((next(SOURCES), 0))
        try:
            self.socket.connect((HOST, node.port))
            if tls:
                self.socket = tls.wrap_socket(self.socket, server_hostname=HOST)
        except (ConnectionError, ssl.SSLError):
            self.is_refused = True

    def send(self, data: bytes) -> None:
        try:
            if not self.is_refused:
                self.socket.sendall(data)
        except (ConnectionError, ssl.SSLError):
            self.is_refused = True

    def until(self, end: bytes, count: int = 1) -> bytes:
        """Reads until `end` has come `count` times, or the node closes the connection."""
        pieces, tail = [], b""
        with suppress(ConnectionError, ssl.SSLError):
            while count > 0 and (piece := self.socket.recv(1 << 16)):
                pieces.append(piece)
                count -= (tail + piece).count(end)
                tail = (tail + piece)[1 - len(end) :] if len(end) > 1 else b""
        data = b"".join(pieces)
        self.is_refused |= count > 0 or bool(REFUSAL.search(data))
        return data

    def ask(self, request: bytes, end: bytes = b"\n", count: int = 1) -> bytes:
        self.send(request)
        return b"" if self.is_refused else self.until(end, count)

    def was_refused(self) -> bool:
        """Takes what has arrived, and looks for a refusal in it."""
        if not self.is_refused:
            self.socket.settimeout(0)
            try:
                while (piece := self.socket.recv(1 << 20)) and not REFUSAL.search(piece):
                    pass
                self.is_refused = True
            except (BlockingIOError, ssl.SSLWantReadError):
                pass
            except OSError:
                self.is_refused = True
        return self.is_refused


class Crowd:
    """The connections of a load, which stay open until `close`."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self.tls = tls
        self.peers: list[Peer] = []

    def connect(self, node: Node, first: bytes = b"") -> Peer:
        self.peers.append(peer := Peer(node, self.tls))
        peer.send(first)
        return peer

    def close(self) -> None:
        while self.peers:
            self.peers.pop().socket.close()


def resp(*words: str | bytes) -> bytes:
    encoded = [word.encode() if isinstance(word, str) else word for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in encoded)


def http(target: str, body: str = "") -> bytes:
    head = f"{target} HTTP/1.1\r\nHost: {HOST}\r\nContent-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n"
    return (head + body).encode()


def http2_frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def grpc(number: int, path: str, message: bytes, missing_bytes: int = 0, is_last: bool = True) -> bytes:
    """The frames of a connection's call with this number. Its message lacks `missing_bytes`."""
    headers = {":method": "POST", ":scheme": "http", ":path": path, ":authority": HOST, "content-type": "application/grpc"}
    block = b"".join(b"\0%c%b%c%b" % (len(name), name.encode(), len(value), value.encode()) for name, value in headers.items())
    body, stream = struct.pack(">BI", 0, len(message) + missing_bytes) + message, 2 * number + 1
    pieces = [http2_frame(0, 0, stream, body[at : at + HTTP2_FRAME_BYTES]) for at in range(0, len(body), HTTP2_FRAME_BYTES)]
    end = http2_frame(0, 1, stream, b"") if is_last and not missing_bytes else b""
    return http2_frame(1, 4, stream, block) + b"".join(pieces) + end


def protobuf(fields: Iterable[tuple[int, int | bytes]]) -> bytes:
    """A message whose numbers and lengths are below 128."""
    return b"".join(
        bytes([field << 3, value]) if isinstance(value, int) else bytes([field << 3 | 2, len(value)]) + value for field, value in fields
    )


def zookeeper_watch(xid: int, path: str) -> bytes:
    """An `exists` that sets a watch."""
    return struct.pack(f">iiii{len(path)}s?", 13 + len(path), xid, 3, len(path), path.encode(), True)
