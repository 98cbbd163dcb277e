"""Renewals that are sent together, and what becomes of one whose first try doesn't succeed."""

import asyncio
import itertools
from collections import Counter
from collections.abc import Coroutine
from typing import Any
from unittest.mock import Mock

import pytest

from kunci_client import Client, Loss, State
from kunci_client import _wire as wire
from kunci_client._clock import MS, SECOND
from kunci_client._engine.first_tries import FirstTries, Renewals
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


def test_only_equal_answers_to_one_batch_share_a_term() -> None:
    links = Mock(clock=itertools.count(1).__next__)
    links.best().tags = itertools.count(1)
    renewed: list[Renewals] = []
    first_tries = FirstTries(links, renewed.extend, Mock())
    for keys in ([0, 1, 2], [3]):
        first_tries.send(dict.fromkeys(keys, wire.renew("r", "lease")), LONG)
    calls = [call for sending in links.best().send.call_args_list for call in sending.args]
    for call, ttl_ms in zip(calls, (900, 900, 700, 700), strict=True):
        answer = wire.parse(f"N N r ttl_ms={ttl_ms} at=9.0 #{call.tag}".encode())
        assert answer is not None
        call.tell(answer[2])
    links.loop.call_soon.call_args.args[0]()
    found = [(term.sent_at, term.remaining // MS, keys) for term, keys in renewed]
    assert found == [(1, 900, [0, 1]), (1, 700, [2]), (2, 700, [3])]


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
