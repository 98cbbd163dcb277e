"""Renewals that are sent together, and what becomes of one whose first try doesn't succeed."""

import asyncio
from collections import Counter
from collections.abc import Coroutine
from typing import Any

import pytest

from kunci_client import Client, Loss, State
from kunci_client._clock import SECOND
from kunci_client.testing import TestServer
from support import LONG, until
from test_broken_servers import server

RENEWED = "N N r ttl_ms=30000 queue=5 TAG\n"


def test_renewals_that_succeed_start_no_task(
    kunci: TestServer, sent: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    tasks: list[str] = []
    create_task = asyncio.BaseEventLoop.create_task

    def noting(loop: asyncio.BaseEventLoop, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        tasks.append(repr(work))
        return create_task(loop, work)

    kunci.freeze()
    with kunci.client() as client:
        locks = [client.acquire(f"r/{number}", ttl=600) for number in range(50)]
        with monkeypatch.context() as patch:
            patch.setattr(asyncio.BaseEventLoop, "create_task", noting)
            kunci.advance(250)
            until(lambda: all(lock.remaining > 500 for lock in locks))
        for lock in locks:
            lock.release()
    assert Counter(line[0] for line in sent)["N"] == len(locks)
    assert not [task for task in tasks if "_renew" in task]


def test_a_renewal_follows_a_redirect() -> None:
    with (
        server(N=RENEWED) as leader,
        server(N=f"M N r leader={leader} TAG\n") as former,
        Client(former) as client,
        client.lock("r", renew_every=0.01) as lock,
    ):
        until(lambda: lock.queue_length == 5)


def test_a_renewal_that_is_refused_for_good_loses_its_lock() -> None:
    with server(N="E N r code=forced applied=no TAG\n") as address, Client(address) as client:
        lock = client.acquire("r", renew_every=0.01)
        assert lock.lost.wait(LONG)
        assert lock.loss is Loss.FORCED


def test_unanswered_renewals_are_repeated_until_the_release(sent: list[str]) -> None:
    now = [0]
    with server(N="P P\n") as address, Client(address, clock=lambda: now[0]) as client:
        with client.lock("r", ttl=1) as lock:
            now[0] = SECOND // 2
            # Each of the two connections has its try, and then the clock would have to move.
            assert lock.uncertain.wait(LONG)
        client.status("r")
    assert [line[0] for line in sent] == ["A", "N", "N", "R", "Q"]


def test_a_late_answer_to_a_first_try_counts() -> None:
    now = [0]
    # No renewal is answered, until the status request of its connection brings the first answer.
    late = "N N r ttl_ms=1000 #2\nQ Q r held=false queue=0 TAG\n"
    with (
        server(N="P P\n", Q=late) as address,
        server(H="P P TAG\n") as broken,
        Client([address, broken], clock=lambda: now[0]) as client,
        client.lock("r", ttl=1) as lock,
    ):
        now[0] = SECOND // 2
        assert lock.uncertain.wait(LONG)
        client.status("r")
        until(lambda: lock.state is State.HELD)
        assert lock.remaining == 0.97
