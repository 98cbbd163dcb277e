"""Connections that encode a step's request and frame its answers, for the protocols other than etcd's."""

import asyncio
import socket
import struct
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Sequence
from typing import Any, cast

import hiredis
import httptools
from rows import Data, Step
from servers import HOST

# The beginning of an answer as text, and its whole size in bytes.
Answer = tuple[str, int]
HEAD_BYTES = 2048
READ_BYTES = 1 << 18


class Connection(ABC):
    """A connection to a node on loopback. An empty token leaves it unauthenticated."""

    def __init__(self, port: int, token: str, session_ms: int) -> None:
        self.port, self.token, self.session_ms = port, token, session_ms

    @abstractmethod
    def encode(self, step: Step, request: Data) -> list[bytes]: ...

    @abstractmethod
    async def open(self) -> None: ...

    @abstractmethod
    async def send(self, step: Step, messages: list[bytes]) -> None: ...

    @abstractmethod
    async def receive(self, step: Step) -> Answer: ...

    @abstractmethod
    async def close(self) -> None: ...


class Tcp(Connection):
    writer: asyncio.StreamWriter | None = None
    # The last request leaves the socket unusable, so the next one needs a new socket.
    is_spent = False

    async def open(self) -> None:
        self.reader, self.writer = await asyncio.open_connection(HOST, self.port, limit=READ_BYTES)
        # Closing resets the connection, so that the node drops the requests that it hasn't read.
        self.writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        await self.greet()

    async def greet(self) -> None:
        """Prepares a new socket. If authentication fails, the answer to the first step shows it."""

    def is_last(self, step: Step) -> bool:
        return step.is_endless

    def encode(self, step: Step, request: Data) -> list[bytes]:
        return [str(request).encode()]

    async def send(self, step: Step, messages: list[bytes]) -> None:
        if self.is_spent:
            await self.close()
            await self.open()
        self.is_spent = self.is_last(step)
        self.write(messages[0] * step.depth)

    def write(self, data: bytes) -> None:
        if self.writer is None or self.writer.is_closing():
            raise EOFError("the node closed the connection")
        self.writer.write(data)

    async def read(self, most: int = READ_BYTES) -> bytes:
        if data := await self.reader.read(most):
            return data
        raise EOFError("the node closed the connection")

    async def close(self) -> None:
        if self.writer:
            self.writer.transport.abort()


class Native(Tcp):
    async def greet(self) -> None:
        self.lines: deque[str] = deque()
        self.rest = ""
        self.write(f"H 1 token={self.token}\n".encode() if self.token else b"H 1\n")
        await self.reader.readline()

    async def receive(self, step: Step) -> Answer:
        while not self.lines:
            self.lines.extend((self.rest + (await self.read()).decode("latin-1")).split("\n"))
            self.rest = self.lines.pop()
        line = self.lines.popleft()
        return line, len(line)


class Http(Tcp):
    """The methods that begin with `on_` are called by the parser."""

    async def greet(self) -> None:
        self.parser = httptools.HttpResponseParser(cast(Any, self))
        self.answers: deque[Answer] = deque()
        self.head, self.size = b"", 0

    def encode(self, step: Step, request: Data) -> list[bytes]:
        target, proof, body = cast(Sequence[str], request)
        proof = proof or (f"Authorization: Bearer {self.token}\r\n" if self.token else "")
        headers = f"Host: {HOST}\r\n{proof}Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
        return [f"{target} HTTP/1.1\r\n{headers}\r\n{body}".encode()]

    def on_header(self, name: bytes, value: bytes) -> None:
        if name == b"set-cookie":
            self.head += value

    def on_body(self, body: bytes) -> None:
        self.head += body[: HEAD_BYTES - len(self.head)]
        self.size += len(body)

    def on_message_complete(self) -> None:
        self.answers.append((f"{self.parser.get_status_code()} {self.head.decode('latin-1')}", self.size))
        self.head, self.size = b"", 0

    async def receive(self, step: Step) -> Answer:
        while not self.answers:
            self.parser.feed_data(await self.read())
            if step.is_endless and self.size >= step.size:
                self.on_message_complete()
        return self.answers.popleft()


def described(reply: object) -> str:
    match reply:
        case bytes():
            return f"${len(reply)} {reply[:32].decode('latin-1')}"
        case int() | float():
            return f":{reply}"
        case list():
            # An error anywhere in a transaction's results stands for all of them.
            error = next((item for item in reply[:128] if isinstance(item, Exception)), None)
            return described(error) if error else f"*{len(reply)} {' '.join(map(described, reply[:2]))}"
        case dict():
            return f"*{len(reply)} "
        case _:
            return "nil" if reply is None else f"-{reply}"


class Redis(Tcp):
    async def greet(self) -> None:
        self.parser = hiredis.Reader()
        self.write(hiredis.pack_command(cast(Any, ("AUTH", self.token) if self.token else ("PING",))))
        await self.reader.readline()

    def is_last(self, step: Step) -> bool:
        return "QUIT" in step.calls

    def encode(self, step: Step, request: Data) -> list[bytes]:
        return [b"".join(hiredis.pack_command(tuple(words)) for words in cast(Sequence[Any], request))]

    async def receive(self, step: Step) -> Answer:
        while (reply := self.parser.gets()) is False:
            self.parser.feed(await self.read())
        return described(reply), 0


def jute(data: Data) -> bytes:
    match data:
        case bool():
            return bytes([data])
        case int():
            return data.to_bytes(4, signed=True)
        case str():
            return len(data).to_bytes(4) + data.encode()
        case bytes():
            return data
        case _:
            return b"".join(map(jute, data or ()))


def framed(data: Data) -> bytes:
    body = jute(data)
    return len(body).to_bytes(4) + body


class ZooKeeper(Tcp):
    AUTH_XID, AUTH, EVENT_XID = -4, 100, -1

    async def greet(self) -> None:
        self.write(framed([0, bytes(8), self.session_ms, bytes(8), "\0" * 16, False]))
        await self.frame()
        if self.token:
            self.write(framed([self.AUTH_XID, self.AUTH, 0, "digest", f"user:{self.token}"]))
            await self.frame()

    def is_last(self, step: Step) -> bool:
        return step.calls[0] in ("CLOSE_SESSION", "SASL")

    def encode(self, step: Step, request: Data) -> list[bytes]:
        return [framed(request)]

    async def frame(self) -> tuple[bytes, int]:
        size = int.from_bytes(await self.reader.readexactly(4))
        head = await self.reader.readexactly(min(size, HEAD_BYTES))
        left = size - len(head)
        while left:
            left -= len(await self.read(left))
        return head, size

    async def receive(self, step: Step) -> Answer:
        head, size = await self.frame()
        xid, _, error = struct.unpack_from(">iqi", head)
        return "event" if xid == self.EVENT_XID else f"{error} {int.from_bytes(head[16:20], signed=True)}", size


class Word(Tcp):
    """ZooKeeper's four-letter words, of which each has a socket of its own."""

    is_spent = True

    def is_last(self, step: Step) -> bool:
        return True

    async def receive(self, step: Step) -> Answer:
        text = (await self.reader.read()).decode()
        return text, len(text)
