"""Access tokens that are replaced as soon as a connection has shown them."""

import asyncio
import socket
import time
from contextlib import suppress
from pathlib import Path

import pytest

from kunci_client import Client, Refused
from kunci_client.testing import TestServer
from support import until
from test_broken_servers import USUAL, server

REVOKED = "E ? code=unauthenticated applied=no\n"


class Node:
    """Takes over each connection at its hello."""

    def __init__(self) -> None:
        self.answers = dict(USUAL)
        self.connections: list[socket.socket] = []

    def __call__(self, connection: socket.socket) -> None:
        self.connections.append(connection)
        connection.sendall(self.answers["H"].replace("TAG", "#0").encode())
        with connection.makefile() as lines:
            for op, *_, tag in map(str.split, lines):
                connection.sendall(self.answers[op].replace("TAG", tag).encode())

    def revoke(self) -> None:
        """Ends the connections as for a removed token, and waits until the client has too."""
        connections = self.connections.copy()
        for connection in connections:
            with suppress(OSError):
                connection.sendall(REVOKED.encode())
                connection.shutdown(socket.SHUT_WR)
        until(lambda: all(connection.fileno() < 0 for connection in connections))


class SleepClock:
    """A clock for event loops that only their sleeps advance, so a slow machine adds nothing."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.now, self._real_sleep = time.monotonic(), asyncio.sleep
        monkeypatch.setattr(asyncio.BaseEventLoop, "time", lambda _: self.now)
        monkeypatch.setattr(asyncio, "sleep", self._sleep)

    async def _sleep(self, seconds: float) -> None:
        self.now += max(seconds, 0)
        await self._real_sleep(0)


@pytest.mark.parametrize("origin", ["given", "learned"])
def test_a_replaced_token_fails_no_call_and_reconnects_keep_their_pause(
    origin: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    leader, follower, file = Node(), Node(), tmp_path / "token"
    file.write_text("first")
    with server(H=leader) as address, server(H=follower) as other:
        follower.answers["H"] += f"U ? members={address}\n"
        follower.answers["A"] = f"M A r leader={address} TAG\n"
        clock = SleepClock(monkeypatch)
        began_at = clock.now
        with Client(address if origin == "given" else other, access_token_file=file) as client:
            until(lambda: leader.connections)
            client.acquire("r").release()
            follower.answers["H"] = "no welcome\n"
            for number in range(8):
                file.write_text(f"token{number}")
                follower.revoke()
                leader.revoke()
                client.acquire("r").release()
            # One of at most two links has connected five times.
            assert clock.now - began_at > 0.3


def test_connect_succeeds_if_the_token_is_removed_right_after_the_welcome() -> None:
    with server(H=USUAL["H"] + REVOKED) as address, Client(address) as client:
        client.connect()


@pytest.mark.parametrize("call", ["status", "list"])
def test_a_token_that_exec_withholds_is_named(monkeypatch: pytest.MonkeyPatch, call: str) -> None:
    monkeypatch.setenv("KUNCI_ACCESS_WITHHELD", "1")
    with (
        TestServer(access=True) as kunci,
        pytest.raises(Refused, match="--pass-access-token"),
    ):
        getattr(kunci.client(access_token=None), call)("r")
