"""One fenced transaction with each driver. As a program, it writes for each line of input."""

import asyncio
import inspect
import os
import sys
from collections.abc import Callable
from contextlib import closing, nullcontext
from functools import partial
from importlib import import_module
from typing import Any

import psycopg
import psycopg2
from django.db import connection, connections
from django.db.transaction import atomic
from sqlalchemy import NullPool, create_engine, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

import django_project
from kunci_client import Client, HeldLock, LockLost, fence, fence_async

WRITE = "UPDATE accounts SET balance = balance - 100"

django_project.set_up()


def with_psycopg(connect: Any, lock: HeldLock, autocommit: bool) -> None:
    with closing(connect("")) as db:
        db.autocommit = autocommit
        fence(db, lock)
        db.cursor().execute(WRITE)
        db.commit()


async def with_psycopg_async(lock: HeldLock, autocommit: bool) -> None:
    db = await psycopg.AsyncConnection.connect(autocommit=True)
    async with db, nullcontext() if autocommit else db.transaction():
        await fence_async(db, lock)
        await db.execute(WRITE)


def mysql_options() -> dict[str, Any]:
    return {"unix_socket": os.environ["MYSQL_UNIX_PORT"], "user": "root"}


def with_mysql(module: str, lock: HeldLock, autocommit: bool, **options: object) -> None:
    with (
        closing(import_module(module).connect(**mysql_options(), **options)) as db,
        closing(db.cursor()) as cursor,
    ):
        cursor.execute("USE shop")
        cursor.execute(f"SET autocommit = {autocommit}")
        fence(db, lock)
        cursor.execute(WRITE)
        db.commit()


async def with_mysql_async(module: str, lock: HeldLock, autocommit: bool) -> None:
    async with await import_module(module).connect(**mysql_options(), autocommit=autocommit) as db:
        await fence_async(db, lock)
        opening = db.cursor()
        async with await opening if inspect.isawaitable(opening) else opening as cursor:
            await cursor.execute("USE shop")
            await cursor.execute(WRITE)
        await db.commit()


def engine_options(driver: str, autocommit: bool) -> dict[str, Any]:
    level = "AUTOCOMMIT" if autocommit else "SERIALIZABLE"
    options = {"isolation_level": level, "poolclass": NullPool}
    if driver.startswith("mysql+"):
        return options | {"url": f"{driver}:///shop", "connect_args": mysql_options()}
    return options | {"url": f"postgresql+{driver}://"}


def with_sqlalchemy(driver: str, begin: Any, lock: HeldLock, autocommit: bool) -> None:
    with begin(create_engine(**engine_options(driver, autocommit))) as db:
        fence(db, lock)
        db.execute(text(WRITE))
        db.commit()


async def with_sqlalchemy_async(driver: str, begin: Any, lock: HeldLock, autocommit: bool) -> None:
    async with begin(create_async_engine(**engine_options(driver, autocommit))) as db:
        await fence_async(db, lock)
        await db.execute(text(WRITE))
        await db.commit()


def with_django(lock: HeldLock, autocommit: bool) -> None:
    with closing(connection), nullcontext() if autocommit else atomic():
        fence(connection, lock)
        connection.cursor().execute(WRITE)


def with_django_mysql(lock: HeldLock, autocommit: bool) -> None:
    db = connections["mysql"]
    db.settings_dict["HOST"] = os.environ["MYSQL_UNIX_PORT"]
    with closing(db), nullcontext() if autocommit else atomic("mysql"):
        fence(db, lock)
        db.cursor().execute(WRITE)


MYSQL_WRITERS: dict[str, Callable[[HeldLock, bool], Any]] = {
    "mysql-mysqlclient": partial(with_mysql, "MySQLdb"),
    "mysql-pymysql": partial(with_mysql, "pymysql"),
    "mysql-mariadb": partial(with_mysql, "mariadb"),
    "mysql-connector": partial(with_mysql, "mysql.connector", use_pure=True),
    "mysql-connector-pool": partial(with_mysql, "mysql.connector", pool_size=1),
    "mysql-connector-async": partial(with_mysql_async, "mysql.connector.aio"),
    "mysql-aiomysql": partial(with_mysql_async, "aiomysql"),
    "mysql-asyncmy": partial(with_mysql_async, "asyncmy"),
    "mysql-sqlalchemy": partial(with_sqlalchemy, "mysql+mysqldb", Session),
    "mysql-sqlalchemy-async": partial(with_sqlalchemy_async, "mysql+asyncmy", AsyncSession),
    "mysql-django": with_django_mysql,
}
WRITERS: dict[str, Callable[[HeldLock, bool], Any]] = {
    "psycopg": partial(with_psycopg, psycopg.connect),
    "psycopg2": partial(with_psycopg, psycopg2.connect),
    "psycopg-async": with_psycopg_async,
    "sqlalchemy-session": partial(with_sqlalchemy, "psycopg", Session),
    "sqlalchemy-connection": partial(with_sqlalchemy, "psycopg2", lambda it: it.connect()),
    "sqlalchemy-async-session": partial(with_sqlalchemy_async, "asyncpg", AsyncSession),
    "sqlalchemy-async-connection": partial(
        with_sqlalchemy_async, "psycopg", lambda it: it.connect()
    ),
    "django": with_django,
    **MYSQL_WRITERS,
}


def write(driver: str, lock: HeldLock, *, autocommit: bool = False) -> None:
    if coroutine := WRITERS[driver](lock, autocommit):
        asyncio.run(coroutine)


if __name__ == "__main__":
    held = Client().acquire("billing", ttl=600)
    try:
        for _ in sys.stdin:
            write(sys.argv[1], held)
            print("written", flush=True)
    except LockLost as lost:
        print(lost.reason, lost.__cause__)
