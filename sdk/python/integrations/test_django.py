"""Django's transactions commit under their locks, on PostgreSQL, MariaDB and SQLite."""

import asyncio
import os
import subprocess
import sys
import unittest
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any
from unittest import mock

import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django import test
from django.db import DatabaseError, IntegrityError, connections, transaction
from django.db.transaction import atomic
from django.http import HttpResponse

from django_project import DATABASES, serve, set_up
from kunci_client import Busy, Client, Invalid, LockLost, current_lock, run_once
from kunci_client.testing import TestServer
from readme import code_of, section
from servers import mysql, postgres, run_mysql
from support import HOUR, LONG, holder, on_thread, until, until_waiters

set_up()

each_database = pytest.mark.parametrize("alias", DATABASES)


@pytest.fixture(scope="module")
def servers() -> Iterator[None]:
    with postgres() as first, mysql() as second, mock.patch.dict(os.environ, first | second):
        run_mysql("CREATE DATABASE shop")
        yield


@pytest.fixture(autouse=True)
def tables(servers: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tmp_path)
    for alias in DATABASES:
        execute("DROP TABLE IF EXISTS payments", alias)
        execute("CREATE TABLE payments (id integer)", alias)
    yield
    connections.close_all()


@pytest.fixture
def client(kunci: TestServer) -> Client:
    return kunci.client(owner="me")


def execute(statement: str, alias: str = "default") -> Any:
    with connections[alias].cursor() as cursor:
        cursor.execute(statement)
        return cursor.fetchone() if cursor.description else None


def pay(alias: str = "default") -> None:
    execute("INSERT INTO payments VALUES (1)", alias)


def committed(alias: str = "default") -> int:
    """Counts the payments on a connection of its own."""

    def count() -> int:
        try:
            return int(execute("SELECT count(*) FROM payments", alias)[0])
        finally:
            connections.close_all()

    return on_thread(count).result(LONG)


def test_the_next_holder_sees_the_writes_of_a_view_in_each_database(
    kunci: TestServer, client: Client
) -> None:
    seen = []

    def follow() -> list[int]:
        with client.lock("r"):
            return [committed(alias) for alias in DATABASES]

    @client.lock("r", ttl=HOUR)
    def view(_: object) -> Any:
        seen.append(on_thread(follow))
        until_waiters(kunci, 1)
        for alias in DATABASES:
            pay(alias)
            transaction.on_commit(lambda: holders.append(client.status("r").queue_length), alias)
        return HttpResponse()

    holders: list[int] = []
    serve(view)
    assert test.Client().get("/").status_code == 200
    assert (holders, seen[0].result(LONG)) == ([1, 1, 0], [1, 1, 1])


def test_the_view_of_the_readme_commits_under_its_lock(kunci: TestServer, client: Client) -> None:
    order, holders = mock.Mock(), []
    names = {"__name__": "views", "client": client, "Order": order, "HttpResponse": HttpResponse}
    exec(code_of(section("Django")), names)
    order.objects.filter().update = lambda **_: transaction.on_commit(
        lambda: holders.append(holder(kunci, "orders/42"))
    )
    serve(names["pay"])
    test.Client().get("/")
    assert (holders, holder(kunci, "orders/42")) == (["me"], None)


def in_a_block(client: Client, work: Callable[[], None]) -> None:
    with client.lock("r", ttl=HOUR):
        work()


def by_hand(client: Client, work: Callable[[], None]) -> None:
    lock = client.acquire("r", ttl=HOUR)
    work()
    lock.release()
    lock.release()


def as_a_job(client: Client, work: Callable[[], None]) -> None:
    run_once("r", at_least=HOUR, ttl=HOUR, client=client)(work)()


@each_database
@pytest.mark.parametrize("locked", [in_a_block, by_hand, as_a_job])
@pytest.mark.parametrize("commits", [True, False])
def test_a_lock_outlasts_savepoints_and_ends_with_the_outermost_block(
    kunci: TestServer, client: Client, alias: str, locked: Callable[..., None], commits: bool
) -> None:
    with atomic(alias):
        with atomic(alias):
            locked(client, lambda: pay(alias))
        with atomic(alias):
            locked(client, lambda: pay(alias))
            transaction.set_rollback(True, alias)
        assert holder(kunci) == "me"
        transaction.set_rollback(not commits, alias)
    assert (holder(kunci), committed(alias)) == (None, commits)
    assert [entry.op for entry in kunci.journal()].count("acquire") == 1


@each_database
def test_a_loss_before_the_commit_rolls_back(kunci: TestServer, client: Client, alias: str) -> None:
    with pytest.raises(LockLost, match="'r'"), atomic(alias):
        with client.lock("other", ttl=HOUR), client.lock("r") as lock:
            pay(alias)
        transaction.on_commit(pytest.fail, alias)
        kunci.lose(lock, "forced")
    assert (committed(alias), holder(kunci, "other")) == (0, None)
    with atomic(alias):
        pay(alias)
    assert committed(alias) == 1


def test_a_failed_commit_and_a_closed_connection_release(kunci: TestServer, client: Client) -> None:
    execute("ALTER TABLE payments ADD UNIQUE (id) DEFERRABLE INITIALLY DEFERRED")
    with pytest.raises(IntegrityError), atomic(), client.lock("r", ttl=HOUR):
        pay()
        pay()
    assert holder(kunci) is None
    with atomic():
        in_a_block(client, pay)
        connections["default"].close()
    assert holder(kunci) is None
    with atomic():
        in_a_block(client, connections["default"].close)
    assert (holder(kunci), committed()) == (None, 0)


def test_without_autocommit_a_lock_lasts_until_the_programs_commit(
    kunci: TestServer, client: Client
) -> None:
    transaction.set_autocommit(False)
    with atomic():
        in_a_block(client, pay)
    assert holder(kunci) == "me"
    transaction.commit()
    assert holder(kunci) is None
    in_a_block(client, transaction.commit)
    assert holder(kunci) is None


def test_a_lock_that_is_taken_again_and_kept_outlasts_the_commit(kunci: TestServer) -> None:
    with atomic():
        with kunci.client().lock_all(["q", "r"]):
            pay()
        lock = kunci.client().try_acquire("r")
    assert lock
    assert holder(kunci) == lock.owner
    lock.release()


def test_a_lock_of_another_cluster_is_another_lock(client: Client) -> None:
    with TestServer() as other, atomic():
        in_a_block(client, pay)
        with other.client(owner="there").lock("r"):
            assert holder(other) == "there"


def test_a_request_that_would_wait_for_its_own_transaction_is_refused(client: Client) -> None:
    with atomic():
        client.acquire("r", shared=True).release()
        assert client.try_acquire("r") is None
        with pytest.raises(Invalid, match="would wait for itself"):
            client.acquire("r")
        with pytest.raises(Invalid, match="would wait for itself"):
            client.acquire_all(["q", "r"])


def test_a_job_is_done_only_if_its_transaction_commits(client: Client) -> None:
    job = run_once("r", every=HOUR, retry_after=0, client=client)(lambda: current_lock().token)
    with suppress(KeyError), atomic():
        assert job()
        raise KeyError
    with atomic():
        assert job()
        assert job() is None
        not_skipped: list[Any] = [{"every": HOUR, "again": True}, {"cron": "@daily"}]
        for options in not_skipped:
            with pytest.raises(Busy, match="until this Django transaction ends"):
                run_once("r", client=client, **options)(pay)()
    assert job() is None


@each_database
def test_a_job_is_undone_with_its_own_savepoint_only(client: Client, alias: str) -> None:
    job = run_once("r", every=HOUR, retry_after=0, client=client)(lambda: pay(alias))
    with atomic(alias), suppress(KeyError), atomic(alias):
        job()
        raise KeyError
    with atomic(alias):
        job()
        with suppress(KeyError), atomic(alias):
            raise KeyError
    job()
    assert committed(alias) == 1


@pytest.mark.parametrize("commits", [True, False])
def test_a_standby_waits_for_the_transaction_and_takes_a_rollback_over(
    kunci: TestServer, client: Client, commits: bool
) -> None:
    once: Any = run_once("r", every=HOUR, retry_after=0, client=client)
    with atomic():
        once(pay)()
        standby = on_thread(once(lambda: "ran"))
        until_waiters(kunci, 1)
        transaction.set_rollback(not commits)
    assert standby.result(LONG) == (None if commits else "ran")


def test_a_job_is_not_done_if_postgresql_turns_its_commit_into_a_rollback(client: Client) -> None:
    job = run_once("r", every=HOUR, retry_after=0, client=client)(pay)
    with atomic():
        job()
        with suppress(DatabaseError):
            execute("SELECT 1 / 0")
    assert committed() == 0
    job()
    assert committed() == 1


def test_a_job_does_not_stand_by_for_a_lock_or_a_failed_run_of_its_transaction(
    client: Client,
) -> None:
    once: Any = run_once("r", every=HOUR, retry_after=0, client=client)
    for first in (client.lock("r")(pay), once(lambda: 1 / 0)):
        with atomic():
            with suppress(ZeroDivisionError):
                first()
            with pytest.raises(Busy, match="until this Django transaction ends"):
                once(pytest.fail)()
    assert once(lambda: "ran")() == "ran"


@pytest.mark.parametrize("then", ["lock", "failure", "success"])
def test_only_a_new_success_makes_up_for_one_that_a_savepoint_has_undone(
    client: Client, then: str
) -> None:
    once = run_once("r", at_least=HOUR, retry_after=0, client=client)
    calls = {"lock": client.lock("r")(pay), "failure": once(lambda: 1 / 0), "success": once(pay)}
    with atomic():
        with suppress(KeyError), atomic():
            once(pay)()
            raise KeyError
        with suppress(ZeroDivisionError):
            calls[then]()
    assert once(lambda: "ran")() == (None if then == "success" else "ran")


def test_a_success_that_is_not_recorded_after_the_commit_is_a_warning(
    kunci: TestServer, client: Client, caplog: pytest.LogCaptureFixture
) -> None:
    kunci.refuse_answers("release", "forbidden")
    with atomic():
        run_once("r", every=HOUR, client=client)(pay)()
    until(lambda: "may run again" in caplog.text)
    assert committed() == 1


def test_a_test_case_releases_at_the_end_of_each_block(kunci: TestServer, client: Client) -> None:
    class Case(test.TestCase):
        databases = "__all__"

        def test_view(self) -> None:
            self.client.get("/")
            assert holder(kunci) is None

    serve(client.lock("r", ttl=HOUR)(lambda _: HttpResponse()))
    result = unittest.TestResult()
    unittest.defaultTestLoader.loadTestsFromTestCase(Case).run(result)
    assert (result.testsRun, result.errors, result.failures) == (1, [], [])


@pytest.mark.parametrize("interface", ["wsgi", "asgi"])
@pytest.mark.parametrize("is_async", [False, True])
def test_plain_and_async_views_work_behind_either_interface(
    kunci: TestServer, client: Client, interface: str, is_async: bool
) -> None:
    holders = []

    def write() -> None:
        with atomic():
            pay()
            transaction.on_commit(lambda: holders.append(holder(kunci)))

    @client.lock("r", ttl=HOUR)
    def plain(_: object) -> Any:
        write()
        return HttpResponse()

    @kunci.async_client(owner="me").lock("r", ttl=HOUR)
    async def awaited(_: object) -> Any:
        await sync_to_async(write)()
        return HttpResponse()

    async def get() -> Any:
        try:
            return await test.AsyncClient().get("/")
        finally:
            await sync_to_async(connections.close_all)()

    for alias in DATABASES:
        transaction.non_atomic_requests(alias)(awaited)
    serve(awaited if is_async else plain)
    response = test.Client().get("/") if interface == "wsgi" else asyncio.run(get())
    assert (response.status_code, holders, holder(kunci), committed()) == (200, ["me"], None, 1)


def test_a_coroutine_inside_a_transaction_is_refused_with_the_cure(kunci: TestServer) -> None:
    locked = async_to_sync(kunci.async_client().lock("r")(sync_to_async(pay)))
    with atomic(), pytest.raises(Invalid, match=r"take the lock with Client\.lock"):
        locked()
    assert kunci.journal() == []


@pytest.mark.parametrize("imports", ["", "import django.db"])
def test_a_lock_loads_neither_django_nor_its_settings(kunci: TestServer, imports: str) -> None:
    program = f"""{imports}
import sys
before = set(sys.modules)
from kunci_client import Client
Client({kunci.endpoint!r}).acquire("r").release()
assert not [name for name in set(sys.modules) - before if name.startswith(("django", "asgiref"))]
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=LONG)
