"""Metadata, lists and watches."""

import asyncio
import signal
from contextlib import ExitStack
from itertools import islice
from pathlib import Path
from typing import Any

import pytest

from conftest import TlsNode
from kunci_client import AsyncClient, Client, Closed, Refused, Unavailable
from kunci_client.testing import TestServer
from nodes import run_kunci, serve
from support import HOUR, LONG, called, on_loop, on_thread, until

ODD = "a b&c=%41+é#?/"


@pytest.mark.parametrize("kind", ["client", "async_client"])
@on_loop
async def test_a_list_has_all_pages_and_agrees_with_the_status(
    kunci: TestServer, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kunci_client._http.reads._PAGE_MAX", 2)
    client, other = getattr(kunci, kind)(), kunci.client()
    text = "\n\0 ~~~???é".ljust(1_023)
    modes: list[Any] = [{"metadata": text}, {"metadata": ""}, {"shared": True}, {"permits": (2, 9)}]
    names = [f"{ODD}{number}" for number in range(5)]
    kunci.freeze()
    kunci.hold("a b")
    with ExitStack() as stack:
        for name, options in zip(names, modes, strict=False):
            stack.enter_context(other.lock(name, **options))
        other.acquire(names[4]).release(close_for=60)
        locks = (await called(client.list, ODD)).locks
        assert list(locks.items()) == [(name, await called(client.status, name)) for name in names]
    assert [locks[name].holder.metadata for name in names[:2]] == [text, None]


def test_the_leader_of_an_election_shows_its_metadata(kunci: TestServer) -> None:
    election = kunci.client(sessions=True).election("r", metadata="db1:8080")
    leader = election.run(lambda _: election.leader())
    assert (leader and leader.metadata) == "db1:8080"


def test_a_watch_begins_now_or_after_a_revision(kunci: TestServer) -> None:
    client = kunci.client()
    revision = client.list().revision
    token = kunci.hold(ODD, owner="me")
    with client.watch(ODD) as new, client.watch(ODD, after=revision) as old:
        assert (new.next(timeout=0.01), old.revision) == (None, revision)
        kunci.hold("a b")
        kunci.release(ODD)
        event = next(old)
        assert (event.kind, event.resource, event.owner, event.token) == (
            "granted",
            ODD,
            "me",
            token,
        )
        assert (event.fields["ttlMs"], old.revision) == (HOUR * 1_000, event.revision)
        assert next(old) == next(new)


def test_a_slow_reader_gets_every_event(kunci: TestServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kunci_client._http.feed._AHEAD_MAX", 4)
    with kunci.client().watch() as watch:
        tokens = [kunci.hold(f"r{number}") for number in range(20)]
        assert len(watch._feed._results) <= 4
        assert [event.token for event in islice(watch, 20)] == tokens


def test_a_watch_ends_when_it_is_dropped_or_its_client_is_closed(kunci: TestServer) -> None:
    client = kunci.client()
    client.watch()
    until(lambda: not client._core._feeds)
    watch = client.watch()
    reading = on_thread(lambda: list(watch))
    client.close()
    assert reading.result(LONG) == []
    for call in (watch.next, client.watch, client.list):
        with pytest.raises(Closed):
            call()


@on_loop
async def test_a_cancelled_wait_loses_no_event(kunci: TestServer) -> None:
    async with await kunci.async_client().watch() as watch:
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(watch), 0.01)
        token = kunci.hold("r")
        assert (await anext(watch)).token == token
    assert [event async for event in watch] == []


def test_a_list_without_a_leader_is_unavailable(kunci: TestServer) -> None:
    client = kunci.client(retry_timeout=0).connect()
    kunci.no_leader(LONG)
    with pytest.raises(Unavailable):
        client.list()


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "silent"])
@on_loop
async def test_a_watch_outlives_the_leader_without_a_gap_or_a_repeat(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: int
) -> None:
    monkeypatch.setattr("kunci_client._http.nodes._SILENCE_MAX", 1)
    with ExitStack() as stack:
        leader, others = stack.enter_context(serve(tmp_path, "--wait-for-cluster")), []
        run_kunci(tmp_path, f"cluster init --open --endpoints {leader.endpoint}")
        for directory in (tmp_path / "2", tmp_path / "3"):
            node = stack.enter_context(serve(directory, "--wait-for-cluster"))
            others.append(node.endpoint)
            run_kunci(directory, f"cluster add {node.peer} --endpoints {leader.endpoint}")
        writer = stack.enter_context(Client(others, retry_timeout=LONG))
        # This client knows the other nodes only as members.
        async with AsyncClient(leader.endpoint, retry_timeout=LONG) as client:
            until(lambda: len(client._core._open_engine().cells.home.links.view.members) == 3)
            busy, quiet = await client.watch("r/"), await client.watch("r/2")
            stack.enter_context(writer.lock("r/1", ttl=HOUR))
            assert (await anext(busy)).resource == "r/1"
            leader.process.send_signal(fault)
            for name in ("r/2", "r/3"):
                stack.enter_context(writer.election(name, ttl=HOUR).campaign())
            found = [(await anext(watch)).resource for watch in (busy, busy, quiet)]
            assert found == ["r/2", "r/3", "r/2"]
            assert len((await client.list("r/")).locks) == 3


def test_a_watch_does_not_go_on_in_another_cluster(tmp_path: Path) -> None:
    with serve(tmp_path) as first, serve(tmp_path / "2") as second:
        second.process.send_signal(signal.SIGSTOP)
        with Client([first.endpoint, second.endpoint]) as client, client.watch() as watch:
            second.process.send_signal(signal.SIGCONT)
            run_kunci(tmp_path, f"acquire r --endpoints {second.endpoint}")
            first.process.kill()
            with pytest.raises(Refused) as caught:
                watch.next(LONG)
    assert caught.value.code == "other_history"


def test_over_tls_a_replaced_token_is_read_again_and_a_lost_right_ends_the_watch(
    tls_node: TlsNode,
) -> None:
    file, ca = tls_node.directory / "reader.token", tls_node.directory / "ca.pem"
    tls_node.run("access caller put reader --role admin")
    tls_node.run("access token new reader --file reader.token")
    old = file.read_text().split("_")[1]
    with Client(tls_node.endpoint, ca=ca, access_token_file=file) as client:
        watch = client.watch("rotated")
        tls_node.run("access token new reader --file reader.token")
        tls_node.run(f"access token remove {old}")
        # The node ends the stream within a second.
        until(lambda: client._core._open_engine().cells.home.links.view.http_failed_at)
        tls_node.run("acquire rotated --ttl 1h")
        assert next(watch).kind == "granted"
        assert list(client.list("rotated").locks) == ["rotated"]
        tls_node.run("access caller put reader")
        with pytest.raises(Refused, match="forbidden"):
            watch.next(LONG)
