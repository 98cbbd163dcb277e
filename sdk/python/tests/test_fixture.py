"""Each method of `TestServer`, against the real `kunci test-server`."""

import time
from typing import Literal

import pytest

from kunci_client import Closed, Loss, Refused, TimedOut, Unavailable
from kunci_client.testing import TestServer, TestServerError
from support import HOUR, LONG, holder, on_thread, until, until_waiters


def test_a_leap_brings_the_deadline_of_the_holder_before_the_expiry(kunci: TestServer) -> None:
    lock = kunci.client().acquire("r", ttl=HOUR)
    kunci.advance(HOUR + 1)
    assert lock.loss is Loss.DEADLINE
    assert holder(kunci) is None


def test_a_leap_ends_a_wait(kunci: TestServer) -> None:
    kunci.hold("r")
    waiting = on_thread(lambda: kunci.client().acquire("r", wait=600))
    until_waiters(kunci, 1)
    kunci.advance(601)
    assert isinstance(waiting.exception(LONG), TimedOut)


def test_a_freeze_stops_both_clocks(kunci: TestServer) -> None:
    client = kunci.client()
    kunci.freeze()
    with client.lock("r", ttl=HOUR) as lock:
        here, there = lock.remaining, client.status("r")
        time.sleep(0.1)
        assert (lock.remaining, client.status("r")) == (here, there)
        kunci.unfreeze()
        until(lambda: lock.remaining < here and client.status("r") != there)


@pytest.mark.parametrize("how", ["expired", "forced", "abandoned"])
def test_the_holder_knows_of_a_loss_when_lose_returns(
    kunci: TestServer, how: Literal["expired", "forced", "abandoned"]
) -> None:
    lock = kunci.client().acquire("r")
    kunci.lose(lock, how)
    assert lock.loss is Loss(how)


def test_a_dropped_answer_is_asked_for_again_after_a_cut(kunci: TestServer) -> None:
    kunci.drop_answers("acquire", resource="r")
    waiting = on_thread(lambda: kunci.client().acquire("r"))
    until(lambda: any(entry.answer for entry in kunci.journal()))
    kunci.cut_links()
    with waiting.result(LONG) as lock:
        first, second, *_ = kunci.journal()
    assert (first.op, first.resource, first.fault, second.fault) == ("acquire", "r", "drop", None)
    assert first.request.partition("#")[0] == second.request.partition("#")[0]
    assert f" token={lock.token} " in str(first.answer)


def test_a_delayed_answer_comes_no_sooner(kunci: TestServer) -> None:
    kunci.delay_answers("status", 0.2)
    began_at = time.monotonic()
    kunci.client().status("r")
    assert time.monotonic() - began_at >= 0.19


def test_a_refused_request_is_not_applied(kunci: TestServer) -> None:
    kunci.refuse_answers("acquire", "rate_limited", count=100)
    with pytest.raises(Refused) as caught:
        kunci.client().acquire("r")
    assert (caught.value.code, caught.value.retry.value) == ("rate_limited", "after")
    assert holder(kunci) is None


def test_nothing_is_answered_until_the_links_are_restored(kunci: TestServer) -> None:
    kunci.silence_links()
    waiting = on_thread(kunci.client().election("r").campaign)
    with pytest.raises(TimeoutError):
        waiting.result(0.1)
    kunci.restore_links()
    waiting.result(LONG).release()


def test_somebody_else_holds_until_the_release(kunci: TestServer) -> None:
    token = kunci.hold("r", owner="rival")
    assert holder(kunci) == "rival"
    kunci.release("r")
    with kunci.client().lock("r", wait=LONG) as lock:
        assert lock.token > token


def test_nothing_is_decided_without_a_leader(kunci: TestServer) -> None:
    kunci.no_leader(600)
    with pytest.raises(Unavailable, match="no_leader"):
        kunci.client(retry_timeout=0).acquire("r")
    kunci.restore_leader()
    assert holder(kunci) is None


def test_a_reset_ends_the_leases_and_the_journal(kunci: TestServer) -> None:
    lock = kunci.client().acquire("r", ttl=HOUR)
    kunci.reset()
    assert lock.lost.wait(LONG)
    assert kunci.journal() == []


def test_with_access_only_the_token_lets_a_client_in() -> None:
    with TestServer(access=True) as kunci:
        assert holder(kunci) is None
        with pytest.raises(Refused, match="unauthenticated"):
            kunci.client(access_token=None).acquire("r")


def test_only_a_client_with_a_token_is_told_that_its_token_is_wrong() -> None:
    with TestServer(access=True) as kunci:
        for token in ("guessed", None):
            with pytest.raises(Refused) as caught:
                kunci.client(access_token=token).acquire("r")
            assert ("this client's access token" in str(caught.value)) == (token is not None)


def test_closing_ends_the_locks_the_clients_and_the_server(kunci: TestServer) -> None:
    client = kunci.client()
    lock = client.acquire("r", ttl=HOUR)
    kunci.silence_links()
    kunci.close()
    assert lock.loss is Loss.RELEASED
    with pytest.raises(Closed):
        client.status("r")
    with pytest.raises(TestServerError):
        kunci.journal()


def test_a_refused_control_is_an_error(kunci: TestServer) -> None:
    with pytest.raises(TestServerError, match="refuses `lose`"):
        kunci.lose("free")


@pytest.mark.parametrize(("program", "why"), [("missing-kunci", "KUNCI_BIN"), ("true", "endpoint")])
def test_a_wrong_program_is_named(monkeypatch: pytest.MonkeyPatch, program: str, why: str) -> None:
    monkeypatch.setenv("KUNCI_BIN", program)
    with pytest.raises(TestServerError, match=why):
        TestServer()
