"""The fence helper with each driver, against a real PostgreSQL."""

import os
import signal
import subprocess
from collections.abc import Iterator
from typing import Any
from unittest import mock

import psycopg
import pytest
from sqlalchemy import create_engine

import writers
from kunci_client import Invalid, LockLost, fence, fence_async
from kunci_client.testing import TestServer
from nodes import PROGRAM
from readme import code_of, section
from servers import postgres
from support import HOUR, LONG, on_loop, python
from writers import WRITE, WRITERS, write

Database = psycopg.Connection[Any]


@pytest.fixture(scope="module")
def server() -> Iterator[None]:
    with postgres() as variables, mock.patch.dict(os.environ, variables):
        yield


@pytest.fixture(autouse=True)
def db(server: None) -> Iterator[Database]:
    with psycopg.connect(autocommit=True) as db:
        db.execute("DROP SCHEMA IF EXISTS kunci CASCADE; DROP TABLE IF EXISTS accounts")
        db.execute(subprocess.check_output([PROGRAM, "fence", "postgres", "print"]))
        db.execute("CREATE TABLE accounts AS SELECT 1000 AS balance")
        db.execute("SELECT kunci.protect('accounts', 'billing')")
        yield db


def balance(db: Database) -> object:
    return db.execute("SELECT balance FROM accounts").fetchall()[0][0]


@pytest.mark.parametrize("driver", WRITERS)
def test_a_zombie_cannot_write_after_its_successor(
    kunci: TestServer, db: Database, driver: str
) -> None:
    with python(kunci, writers.__file__, driver) as zombie:
        assert zombie.stdout
        print(file=zombie.stdin, flush=True)
        assert zombie.stdout.readline() == "written\n", zombie.communicate()
        zombie.send_signal(signal.SIGSTOP)
        kunci.advance(HOUR)
        with kunci.client().lock("billing", wait=LONG) as lock:
            write(driver, lock)
        zombie.send_signal(signal.SIGCONT)
        output, errors = zombie.communicate("\n", timeout=LONG)
    assert output.startswith("fenced "), errors
    assert f"{lock.token} was admitted before" in output
    assert balance(db) == 800


@pytest.mark.parametrize("driver", WRITERS)
def test_autocommit_is_refused_and_other_errors_pass(
    kunci: TestServer, db: Database, driver: str
) -> None:
    db.execute("DROP SCHEMA kunci CASCADE")
    with kunci.client().lock("billing") as lock:
        with pytest.raises(Invalid, match="autocommit mode"):
            write(driver, lock, autocommit=True)
        with pytest.raises(Exception, match='schema "kunci" does not exist'):
            write(driver, lock)
    assert balance(db) == 1_000


def test_each_resource_is_admitted_as_text_or_only_the_named_one(
    kunci: TestServer, db: Database
) -> None:
    names = ["billing", "o'); -- %s é"]
    with kunci.client().lock_all(names) as lock, db.transaction():
        fence(db, lock, resource="another")
        assert db.execute("SELECT resource FROM kunci.fence").fetchall() == [("another",)]
        fence(db, lock)
        admitted = dict(db.execute("SELECT resource, token FROM kunci.fence"))
        assert admitted == dict.fromkeys(["another", *names], lock.token)
        fence(db, lock, resource="billing")
        db.execute(WRITE)


def test_readers_pass_in_any_order_until_a_writer_was_admitted(
    kunci: TestServer, db: Database
) -> None:
    client = kunci.client()
    with client.lock("r", shared=True) as first, client.lock("r", shared=True) as second:
        pass
    with client.lock("r") as writer:
        for lock in (second, first, writer):
            with db.transaction():
                fence(db, lock)
    with pytest.raises(LockLost), db.pipeline(), db.transaction():
        fence(db, second)


@on_loop
async def test_an_engine_and_a_connection_of_the_other_kind_are_refused(
    kunci: TestServer, db: Database
) -> None:
    async with (
        kunci.async_client().lock("r") as lock,
        await psycopg.AsyncConnection.connect() as other,
    ):
        for wrong in (create_engine("postgresql+psycopg://"), other):
            with pytest.raises(TypeError, match="expected one connection"):
                fence(wrong, lock)
        with pytest.raises(TypeError, match="use fence for"):
            await fence_async(db, lock)
        await fence_async(other, lock)


def test_the_example_of_the_readme_writes(kunci: TestServer, db: Database) -> None:
    with python(
        kunci, "-c", code_of(section("A first lock") + section("Fence a transaction"))
    ) as process:
        assert process.communicate(timeout=LONG)[1] == ""
    assert balance(db) == 900
