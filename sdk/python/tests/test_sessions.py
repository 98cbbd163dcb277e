"""Sessions and members, where the conformance scenarios can't show them."""

import asyncio
import os
import re
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest

from kunci_client import (
    AsyncClient,
    Certainty,
    Client,
    Invalid,
    KunciError,
    Loss,
    State,
    TimedOut,
    Unavailable,
)
from kunci_client._names import split_address
from kunci_client.testing import TestServer
from support import HOUR, LONG, holder, on_loop, on_thread, until

GUARD = "G1GPxVcMJ92LkGzjRBtnGQ"


@dataclass
class Proxy:
    """Notes the requests to a server, and passes each line of the server through `edit`."""

    address: str = ""
    requests: list[str] = field(default_factory=list)
    edit: Callable[[str], str] = str

    def sent(self, op: str) -> list[str]:
        return [line for line in self.requests if line.startswith(f"{op} ")]


@pytest.fixture
def proxy(kunci: TestServer) -> Iterator[Proxy]:
    proxy = Proxy()

    class Handler(socketserver.StreamRequestHandler):
        disable_nagle_algorithm = True

        def handle(self) -> None:
            with socket.create_connection(split_address(kunci.endpoint)) as server:
                answering = on_thread(lambda: self.answer(server))
                with suppress(OSError):
                    for line in self.rfile:
                        proxy.requests.append(line.decode())
                        server.sendall(line)
                server.shutdown(socket.SHUT_RDWR)
                answering.result(LONG)

        def answer(self, server: socket.socket) -> None:
            with suppress(OSError), server.makefile() as lines:
                for line in lines:
                    self.connection.sendall(proxy.edit(line).encode())

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as listener:
        listener.daemon_threads = True
        threading.Thread(target=listener.serve_forever, args=(0.01,)).start()
        proxy.address = f"127.0.0.1:{listener.server_address[1]}"
        yield proxy
        listener.shutdown()


@pytest.mark.parametrize("option", ["sessions", "discover"])
def test_a_text_does_not_turn_an_option_on(option: str) -> None:
    options: Any = {option: "false"}
    with pytest.raises(Invalid, match=f"{option} is 'false': expected True or False"):
        Client("127.0.0.1:1", **options)


@pytest.mark.parametrize("sessions", [False, True])
def test_after_a_transfer_with_an_unknown_outcome_only_a_session_releases(
    proxy: Proxy, sessions: bool
) -> None:
    proxy.edit = lambda line: re.sub(r"^A X", "N X", line)
    with Client(proxy.address, sessions=sessions, discover=False) as client:
        lock = client.acquire("r", ttl=HOUR)
        with pytest.raises(KunciError) as caught:
            lock.transfer("next")
        assert (caught.value.certainty, lock.loss) == (Certainty.UNKNOWN, Loss.TRANSFERRED)
        if sessions:
            until(lambda: proxy.sent("R"))
    assert bool(proxy.sent("R")) == sessions


def named(pid: int, later: int = 0) -> str:
    start = int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19])
    return f"{pid}.{start + later}.{GUARD}"


@pytest.mark.parametrize(
    ("variable", "sessions", "guards"),
    [
        (lambda _: named(os.getppid()), None, [True]),
        (lambda _: named(os.getppid()), False, []),
        (lambda _: named(os.getppid(), later=1), None, []),
        (lambda _: named(os.getppid()) + " x", None, []),
        (named, None, []),
        (named, True, [False]),
    ],
    ids=["ancestor", "turned off", "reused id", "malformed", "copied", "copied with sessions"],
)
def test_only_the_guard_of_an_ancestor_counts(
    kunci: TestServer,
    proxy: Proxy,
    monkeypatch: pytest.MonkeyPatch,
    variable: Callable[[int], str],
    sessions: bool | None,
    guards: list[bool],
) -> None:
    monkeypatch.setenv("KUNCI_GUARD", variable(kunci._process._process.pid))
    with Client(proxy.address, sessions=sessions) as client, client.lock("r"):
        assert [f" guard={GUARD} " in line for line in proxy.sent("B")] == guards


@on_loop
async def test_a_loss_without_a_notification_is_found_on_a_later_page(
    kunci: TestServer, proxy: Proxy
) -> None:
    proxy.edit = lambda line: "" if line.startswith("L ") else line
    async with AsyncClient(proxy.address, sessions=True) as client:
        acquires = (client.acquire(f"r/{n}", ttl=HOUR, renew_every=0.1) for n in range(1_500))
        locks = sorted(await asyncio.gather(*acquires), key=lambda lock: lock.token)
        assert (len(proxy.sent("B")), proxy.sent("I")) == (1, [])
        lost = locks.pop(-2)
        kunci.lose(lost.resource, "forced")
        await lost.lost.wait()
        assert lost.loss is Loss.UNKNOWN
        pages, keeps = len(proxy.sent("I")), len(proxy.sent("K"))
        until(lambda: len(proxy.sent("K")) > keeps + 1)
        assert len(proxy.sent("I")) == pages > 1
        assert {lock.state for lock in locks} == {State.HELD}
        await asyncio.gather(*(lock.release() for lock in locks))
    assert proxy.sent("N") == []


def test_a_keep_does_not_count_while_its_list_fails(kunci: TestServer, proxy: Proxy) -> None:
    proxy.edit = lambda line: "" if line.startswith(("L ", "I ")) else line
    with Client(proxy.address, sessions=True) as client:
        lock, other = client.acquire("r", ttl=1), client.acquire("q", ttl=1)
        kunci.lose("q", "forced")
        assert lock.lost.wait(LONG)
        assert (lock.loss, other.loss) == (Loss.DEADLINE, Loss.DEADLINE)
        assert proxy.sent("I")
        del lock, other
    assert proxy.sent("F") == []


def test_an_idle_session_is_ended_and_the_next_lock_begins_another(proxy: Proxy) -> None:
    with Client(proxy.address, sessions=True) as client:
        with client.lock("r", ttl=1):
            used_at = time.monotonic()
        until(lambda: proxy.sent("F"))
        assert time.monotonic() - used_at >= 0.99
        with client.lock("r", ttl=1):
            secrets = [line.split()[1] for line in proxy.sent("B")]
    assert len(set(secrets)) == 2
    assert [line.split()[2] for line in proxy.sent("F")] == secrets


def test_closing_ends_a_session_only_after_its_last_lock(kunci: TestServer, proxy: Proxy) -> None:
    with Client(proxy.address, sessions=True, owner="me") as client:
        lock = client.acquire("r", ttl=HOUR, renew_every=0.05)
        client.acquire("q", ttl=HOUR).release()
    keeps = len(proxy.sent("K"))
    until(lambda: len(proxy.sent("K")) > keeps + 1)
    assert (len(proxy.sent("F")), holder(kunci)) == (1, "me")
    lock.release()
    until(lambda: len(proxy.sent("F")) == 2)


def near_the_limit(line: str, renewed: str | None) -> str:
    """Names a hold limit of 10 minutes for `r`, and replaces or drops the answers to renewals."""
    if line.startswith("N "):
        return "" if renewed is None else re.sub(r"ttl_ms=\d+", renewed, line)
    return re.sub(r"(^A A r .*end_age_ms)=\d+", r"\1=600000", line)


def test_a_lock_without_an_answer_at_its_limit_is_lost_alone(proxy: Proxy) -> None:
    now = [0]
    proxy.edit = lambda line: near_the_limit(line, None)
    with (
        Client(proxy.address, sessions=True, clock=lambda: now[0]) as client,
        client.lock("other", ttl=HOUR) as other,
    ):
        lock = client.acquire("r", ttl=HOUR)
        until(lambda: proxy.sent("N"))
        assert (lock.is_final, lock.remaining < 600) == (False, True)
        now[0] = 600 * 10**9
        assert lock.loss is Loss.HOLD_LIMIT
        client.status("r")
        other.check()


def test_a_session_is_not_ended_under_work_that_has_reached_its_hold_limit(
    kunci: TestServer, proxy: Proxy
) -> None:
    now = [0]
    proxy.edit = lambda line: near_the_limit(line, "ttl_ms=600000 final=true")
    with Client(proxy.address, sessions=True, owner="me", clock=lambda: now[0]) as client:
        lock = client.acquire("r", ttl=HOUR)
        assert lock.final.wait(LONG)
    now[0] = 600 * 10**9
    assert lock.loss is Loss.HOLD_LIMIT
    client.close()
    assert (proxy.sent("F"), holder(kunci)) == ([], "me")


def test_a_failed_begin_is_the_error_of_each_acquire_that_shares_it(kunci: TestServer) -> None:
    client = kunci.client(sessions=True, retry_timeout=0.3)
    kunci.no_leader(LONG)
    for failed in [on_thread(lambda: client.acquire("r")) for _ in range(3)]:
        error = failed.exception(LONG)
        assert isinstance(error, Unavailable)
        assert error.certainty == "not_applied"
    kunci.restore_leader()
    # The begin takes longer than this wait, and the request is still sent. A busy server may find
    # that the wait is over before it decides.
    with suppress(TimedOut):
        client.acquire("r", wait=0.001).release()
    assert any(entry.op == "acquire" and "session=" in entry.request for entry in kunci.journal())


def test_names_that_fill_a_line_are_locked_without_a_session(proxy: Proxy) -> None:
    names = [f"{n:x}".ljust(248, "x") for n in range(16)]
    with Client(proxy.address, sessions=True, owner="me") as client, client.lock_all(names):
        assert proxy.sent("B") == []


def test_members_that_are_malformed_or_foreign_cost_nothing(
    proxy: Proxy, caplog: pytest.LogCaptureFixture
) -> None:
    with TestServer() as foreign, TestServer(access=True) as refusing:
        members = f"U ? members=no-port,%zz:1,,{foreign.endpoint},{refusing.endpoint} at=1.0\n"
        proxy.edit = lambda line: line + members if line.startswith("W ") else line
        with Client(proxy.address, access_token="kunci_0123456789abcdef_secret") as client:
            assert client._core.engine is not None
            links = client._core.engine.cells.home.links
            until(lambda: sum("can't connect" in it.why_down for it in links._all()) == 2)
            assert len(links._all()) == 4
            assert {link.address for link in links.usable()} == {proxy.address}
            client.acquire("r").release()
    assert caplog.records == []
