"""The fence helper with each driver, against a real PostgreSQL or MariaDB."""

import os
import re
import signal
import subprocess
from collections.abc import Callable, Iterator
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
from servers import mysql, postgres, run_mysql
from support import HOUR, LONG, on_loop, python
from writers import MYSQL_WRITERS, WRITE, WRITERS, write

Database = psycopg.Connection[Any]


@pytest.fixture(scope="module")
def server() -> Iterator[None]:
    with postgres() as variables, mock.patch.dict(os.environ, variables):
        yield


@pytest.fixture(scope="module")
def mysql_server() -> Iterator[None]:
    with mysql() as variables, mock.patch.dict(os.environ, variables):
        yield


def mysql_fence() -> str:
    return subprocess.check_output([PROGRAM, "fence", "mysql", "print"], text=True)


@pytest.fixture
def shop(mysql_server: None) -> None:
    run_mysql(f"""
        DROP DATABASE IF EXISTS kunci; DROP DATABASE IF EXISTS shop; CREATE DATABASE shop;
        CREATE TABLE shop.accounts AS SELECT 1000 AS balance;
        {mysql_fence()}
    """)


@pytest.fixture
def read_balance(request: pytest.FixtureRequest, driver: str) -> Callable[[], object]:
    """Prepares the driver's database."""
    if driver in MYSQL_WRITERS:
        request.getfixturevalue("shop")
        return lambda: int(run_mysql("SELECT balance FROM shop.accounts"))
    db = request.getfixturevalue("db")
    return lambda: balance(db)


@pytest.fixture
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
    kunci: TestServer, read_balance: Callable[[], object], driver: str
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
    assert read_balance() == 800


@pytest.mark.parametrize("driver", WRITERS)
def test_autocommit_is_refused_and_other_errors_pass(
    kunci: TestServer,
    read_balance: Callable[[], object],
    driver: str,
    request: pytest.FixtureRequest,
) -> None:
    with kunci.client().lock("billing") as lock:
        with pytest.raises(Invalid, match="autocommit mode"):
            write(driver, lock, autocommit=True)
        if driver in MYSQL_WRITERS:
            run_mysql("DROP PROCEDURE kunci.admit")
        else:
            request.getfixturevalue("db").execute("DROP SCHEMA kunci CASCADE")
        with pytest.raises(Exception, match=r'(schema "kunci"|kunci\.admit) does not exist'):
            write(driver, lock)
    assert read_balance() == 1_000


@pytest.mark.usefixtures("shop")
@pytest.mark.parametrize("driver", MYSQL_WRITERS)
def test_a_mysql_fence_without_error_numbers_is_understood(kunci: TestServer, driver: str) -> None:
    run_mysql(re.sub(r"MYSQL_ERRNO = \d{5},", "", mysql_fence()))
    client, names = kunci.client(), ["billing", "o'); -- %s é"]
    with client.lock("billing") as old, pytest.raises(Invalid, match="autocommit mode"):
        write(driver, old, autocommit=True)
    with client.lock_all(names) as new:
        write(driver, new)
    with pytest.raises(LockLost, match="newer token"):
        write(driver, old)
    assert run_mysql("SELECT resource FROM kunci.fence ORDER BY 1").splitlines() == names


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
