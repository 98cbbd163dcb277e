"""`Client`: the end of a block, interrupts, callbacks, elections, and what is left afterwards."""

import copy
import gc
import itertools
import logging
import sys
import threading
from concurrent.futures import Future
from pathlib import Path
from queue import SimpleQueue
from types import FrameType

import pytest

from kunci_client import Cancelled, Client, Closed, HeldLock, LockLost, LockUncertain, Loss, Refused
from kunci_client._clock import SECOND
from kunci_client.testing import TestServer
from support import HOUR, LONG, holder, on_thread, until, until_waiters


def test_the_end_of_a_block_releases_the_lock(kunci: TestServer) -> None:
    with kunci.client(owner="me").lock("r") as lock:
        assert holder(kunci) == lock.owner == "me"
    assert holder(kunci) is None
    assert (lock.state.value, lock.loss, lock.remaining) == ("lost", Loss.RELEASED, 0)
    with pytest.raises(LockLost), lock:
        pytest.fail("the block was entered without the lock")


def test_a_block_whose_lock_was_lost_ends_with_the_loss(kunci: TestServer) -> None:
    with pytest.raises(LockLost) as caught, kunci.client().lock("r") as lock:
        kunci.lose(lock, "forced")
    assert (caught.value.reason, caught.value.token) == (Loss.FORCED, lock.token)


def test_the_error_of_the_body_wins_over_the_loss(kunci: TestServer) -> None:
    with pytest.raises(KeyError), kunci.client().lock("r") as lock:
        kunci.lose(lock)
        raise KeyError


def test_a_failed_release_is_logged_without_secrets_and_spoils_no_work(
    kunci: TestServer, caplog: pytest.LogCaptureFixture
) -> None:
    kunci.refuse_answers("release", "forbidden", count=100)
    with kunci.client().lock("r") as lock:
        shown = repr(lock)
    until(lambda: "wasn't released" in caplog.text)
    assert lock.lease_id not in f"{shown} {vars(lock)} {caplog.text} {kunci.journal()}"


def test_a_release_inside_the_block_is_no_loss(kunci: TestServer) -> None:
    losses: list[Loss] = []
    with kunci.client() as client, client.lock("r") as lock:
        lock.on_lost(losses.append)
        watching = on_thread(lock.final.wait)
        lock.release()
    assert watching.result(LONG) is False
    assert losses == []


def test_a_lock_has_no_copy_that_could_release_it(kunci: TestServer) -> None:
    with kunci.client().lock("r") as lock, pytest.raises(TypeError, match="fencing token"):
        copy.copy(lock)


def test_a_try_keeps_nothing_unless_all_is_free(kunci: TestServer) -> None:
    client = kunci.client()
    lock = client.acquire("delayed", lock_delay=60)
    kunci.lose(lock)
    kunci.hold("held")
    assert client.try_acquire("delayed") is None
    assert client.status("delayed").lock_delay > 0
    assert client.try_acquire_all(["free", "held"]) is None
    assert holder(kunci, "free") is None


def test_a_stop_event_ends_a_wait_and_leaves_the_queue(kunci: TestServer) -> None:
    kunci.hold("r")
    stop = threading.Event()
    waiting = on_thread(lambda: kunci.client().acquire("r", stop=stop))
    until_waiters(kunci, 1)
    stop.set()
    assert isinstance(waiting.exception(LONG), Cancelled)
    until_waiters(kunci, 0)


def is_interrupted(client: Client, point: int, places: list[str]) -> bool:
    """Runs a block, with an interrupt at one of the points where Python handles signals."""
    points = itertools.count()

    def interrupt(frame: FrameType, event: str, _: object) -> None:
        # Python would swallow an interrupt while it finalizes a generator expression.
        is_point = event in ("call", "c_return") and frame.f_code.co_name != "<genexpr>"
        if is_point and next(points) == point:
            places.append(f"{event} {frame.f_code.co_qualname}")
            raise KeyboardInterrupt

    try:
        sys.setprofile(interrupt)
        with client.lock(f"r{point}", ttl=HOUR) as lock:
            lock.check()
        sys.setprofile(None)
    except KeyboardInterrupt:
        return True
    return False


def test_an_interrupt_at_any_point_inside_the_library_leaves_nothing_behind(
    kunci: TestServer,
) -> None:
    # No finalizer of other tests may take the interrupt, and no release may wait for a collection.
    gc.disable()
    places: list[str] = []
    try:
        with kunci.client() as client:
            points = next(
                point for point in itertools.count() if not is_interrupted(client, point, places)
            )
        observer = kunci.client()
        assert points > 50
        left = [places[point] for point in range(points) if observer.status(f"r{point}").holder]
        # There no code of the library learns that the block has ended, so the lock stays held.
        assert set(left) <= {"call LockBlock.__exit__"}
    finally:
        gc.enable()


def test_callbacks_and_log_handlers_that_block_delay_nothing(kunci: TestServer) -> None:
    client, go_on = kunci.client(), threading.Event()
    second: Future[Loss] = Future()

    def block(_: object) -> bool:
        return go_on.wait()

    logging.getLogger("kunci_client").addFilter(block)
    try:
        with client.lock("kept", ttl=HOUR) as kept:
            lock = client.acquire("r")
            lock.on_lost(block)
            lock.on_lost(second.set_result)
            kunci.lose(lock)
            assert second.result(LONG) is Loss.EXPIRED
            kunci.advance(HOUR / 2)
            until(lambda: kept.remaining > HOUR / 2)
    finally:
        go_on.set()
        logging.getLogger("kunci_client").removeFilter(block)


def test_a_callback_that_raises_is_reported_as_any_thread_is(
    kunci: TestServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    reports: SimpleQueue[threading.ExceptHookArgs] = SimpleQueue()
    monkeypatch.setattr(threading, "excepthook", reports.put)
    lock = kunci.client().acquire("r")
    lock.on_lost(lambda _: lock.release())
    kunci.lose(lock)
    assert reports.get(timeout=LONG).exc_type is LockLost


def test_an_uncertain_lock_fails_its_check_until_a_renewal_gets_through(kunci: TestServer) -> None:
    with kunci.client().lock("r", ttl=HOUR) as lock:
        kunci.silence_links()
        kunci.advance(HOUR * 0.6)
        assert lock.uncertain
        assert not lock.held.wait(timeout=0.01)
        with pytest.raises(LockUncertain):
            lock.check()
        kunci.restore_links()
        assert lock.held.wait(LONG)


def test_a_lock_that_one_thread_saw_lost_stays_lost(kunci: TestServer) -> None:
    ahead = threading.local()
    lock = kunci.client(clock=lambda: getattr(ahead, "by", 0)).acquire("r")
    pushed: Future[Loss] = Future()
    lock.on_lost(pushed.set_result)
    ahead.by = HOUR * SECOND
    assert lock.lost
    assert on_thread(lambda: lock.loss).result(LONG) is pushed.result(LONG) is Loss.DEADLINE


def test_a_finalizer_on_the_thread_of_the_library_may_release(kunci: TestServer) -> None:
    lock = kunci.client().acquire("r", ttl=HOUR)
    lock._lease.engine.reactor.post(lock.release)
    until(lambda: holder(kunci) is None)


def test_a_finalizer_may_release_while_its_thread_starts_another_client(
    kunci: TestServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    lock = kunci.client().acquire("r", ttl=HOUR)

    def host_name() -> str:
        # The garbage collector or a signal may run such code at any point.
        lock.release()
        return "host"

    monkeypatch.setattr("socket.gethostname", host_name)
    until(lambda: holder(kunci) is None)


def test_closing_ends_waits_and_keeps_held_locks(kunci: TestServer) -> None:
    client = kunci.client()
    with client.lock("r", ttl=HOUR) as lock:
        waiting = on_thread(lambda: client.acquire("r"))
        until_waiters(kunci, 1)
        client.close()
        assert isinstance(waiting.exception(LONG), Closed)
        with pytest.raises(Closed):
            client.try_acquire("q")
        kunci.advance(HOUR / 2)
        until(lambda: lock.remaining > HOUR / 2)
    assert holder(kunci) is None


def library_threads() -> int:
    return sum(thread.name == "kunci" for thread in threading.enumerate())


def test_clients_share_one_thread_and_leave_no_descriptor(kunci: TestServer) -> None:
    before = set(Path("/dev/fd").iterdir())
    clients = [kunci.client().connect() for _ in range(20)]
    assert library_threads() == 1
    for client in clients:
        client.close()
    assert library_threads() == 0
    assert set(Path("/dev/fd").iterdir()) <= before


def test_a_dropped_client_ends_with_its_last_lock(kunci: TestServer) -> None:
    with Client(kunci.endpoint, owner="me").acquire("r"):
        assert holder(kunci) == "me"
    until(lambda: library_threads() == 0)


def test_a_candidate_campaigns_again_after_a_loss_and_resigns_at_its_end(kunci: TestServer) -> None:
    election, tokens = kunci.client().election("r"), []

    def lead(lock: HeldLock) -> int:
        tokens.append(lock.token)
        if len(tokens) < 3:
            kunci.lose(lock)
        if len(tokens) == 1:
            lock.check()
        return len(tokens)

    assert election.run(lead) == 3
    assert election.leader() is None


def test_the_loss_of_another_lock_is_an_error_of_the_leader(kunci: TestServer) -> None:
    client = kunci.client()

    def lead(_: HeldLock) -> None:
        with client.lock("other") as other:
            kunci.lose(other)

    with pytest.raises(LockLost, match="'other'"):
        client.election("r").run(lead)


def test_a_campaign_ends_only_with_an_error_that_cannot_be_retried(kunci: TestServer) -> None:
    election = kunci.client(retry_timeout=0).election("r")
    kunci.refuse_answers("acquire", "no_quorum")
    election.campaign().release()
    kunci.refuse_answers("acquire", "forbidden", count=100)
    with pytest.raises(Refused, match="forbidden"):
        election.campaign()


@pytest.mark.parametrize("leave", [KeyboardInterrupt, SystemExit])
def test_an_exit_ends_an_election_even_after_a_loss(
    kunci: TestServer, leave: type[BaseException]
) -> None:
    def lead(lock: HeldLock) -> None:
        kunci.lose(lock)
        raise leave

    with pytest.raises(leave):
        kunci.client().election("r").run(lead)
