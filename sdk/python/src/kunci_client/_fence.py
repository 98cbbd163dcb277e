"""Admits a lock's token in the caller's transaction of PostgreSQL, MySQL or MariaDB.

No driver is imported here: a program that has a connection has imported its package.
"""

import inspect
import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from typing import Any

from ._async.held import AsyncHeldLock
from ._errors import Invalid, LockLost
from ._names import check_resource, wrong_type
from ._state import Loss
from ._sync.held import HeldLock

_ADMIT = "SELECT kunci.admit(CAST({} AS text), CAST({} AS bigint))"
_ADMIT_DBAPI = _ADMIT.format("%(resource)s", "%(token)s")
_ADMIT_MYSQL = "CALL kunci.admit({}, {})"
_ADMIT_MYSQL_DBAPI = _ADMIT_MYSQL.format("%(resource)s", "%(token)s")
_MYSQL_CONNECTIONS = {
    "MySQLdb.connections": "Connection",
    "pymysql.connections": "Connection",
    "mariadb": "Connection",
    "mysql.connector.abstracts": "MySQLConnectionAbstract",
    "mysql.connector.pooling": "PooledMySQLConnection",
}
_ASYNC_MYSQL_CONNECTIONS = {
    "aiomysql": "Connection",
    "asyncmy.connection": "Connection",
    "mysql.connector.aio.abstracts": "MySQLConnectionAbstract",
    "mysql.connector.aio.pooling": "PooledMySQLConnection",
}
_STALE_TOKEN, _NO_TRANSACTION = "KF001", "KF006"
_MYSQL_NUMBERS = {30_001: _STALE_TOKEN, 30_006: _NO_TRANSACTION}
# Version 1 of MySQL's fence has one number for all errors, so their messages tell them apart.
_VERSION_1_NUMBER = 1_644
_VERSION_1_MESSAGES = {
    "fencing token ": _STALE_TOKEN,
    "kunci.admit protects nothing": _NO_TRANSACTION,
}
# libpq's PQTRANS_IDLE and PQTRANS_ACTIVE. The second hides whether a transaction is open.
_OUTSIDE_TRANSACTION = (0, 1)


def fence(
    connection: object, lock: HeldLock | AsyncHeldLock, *, resource: str | None = None
) -> None:
    """Runs `kunci.admit` with the lock's token, so that no older holder can write after this.

    Call it first in each transaction: before the reads that decide a write, and before any
    savepoint. The database needs `kunci fence postgres install` or `kunci fence mysql install`;
    see docs/fencing.md. Only the database decides, so a lost lock passes until a newer token was
    admitted. A refusal doesn't change the lock's `state`, but is a failed check for an election.

    Args:
        connection: A connection of psycopg 3 or 2, mysqlclient, PyMySQL, or the connector of MySQL
            or MariaDB; a `Connection` or `Session` of SQLAlchemy 2; or a Django connection, such
            as `django.db.connection`.
        lock: A shared lock shows its epoch, which is `lock.token`.
        resource: The name to admit. Default: each of the lock's resources, in order. A guarded
            table checks the name that was admitted last, so with several resources, call this
            again with the table's resource before you write to it.

    Raises:
        LockLost: A newer token was admitted. The reason is `Loss.FENCED`, the cause is the
            driver's error, and the transaction can't write. Other database errors pass unchanged.
        Invalid: The connection is in autocommit mode, where the fence would protect nothing.
        TypeError: `connection` is something else, such as a pool or an engine.
    """
    admissions, execute = _admissions(lock, resource), _executor(connection)
    with _refusal_as_loss(lock):
        for admission in admissions:
            execute(admission)


async def fence_async(
    connection: object, lock: HeldLock | AsyncHeldLock, *, resource: str | None = None
) -> None:
    """Is `fence` for asyncio.

    It takes an `AsyncConnection` of psycopg or SQLAlchemy, an `AsyncSession`, or a connection of
    aiomysql, asyncmy or `mysql.connector.aio`.
    """
    admissions = _admissions(lock, resource)
    target: Any = connection
    if _is(target, "sqlalchemy.ext.asyncio", "AsyncSession", "async_scoped_session"):
        target = await target.connection()
    if _is(target, "sqlalchemy.ext.asyncio", "AsyncConnection"):
        await target.run_sync(fence, lock, resource=resource)
        return
    if any(_is(target, *each) for each in _ASYNC_MYSQL_CONNECTIONS.items()):
        with _refusal_as_loss(lock):
            opening = target.cursor()
            async with await opening if inspect.isawaitable(opening) else opening as cursor:
                for admission in admissions:
                    await cursor.execute(_ADMIT_MYSQL_DBAPI, admission)
        return
    if not _is(target, "psycopg", "AsyncConnection"):
        expected = (
            "an async connection of psycopg, a MySQL driver or SQLAlchemy, or an AsyncSession"
        )
        raise wrong_type("the connection", target, f"{expected}; use fence for a blocking one")
    _refuse_autocommit(target, "`async with connection.transaction():`")
    with _refusal_as_loss(lock):
        for admission in admissions:
            async with await target.execute(_ADMIT_DBAPI, admission) as cursor:
                await cursor.fetchone()


def _admissions(lock: HeldLock | AsyncHeldLock, resource: str | None) -> list[dict[str, object]]:
    if not isinstance(lock, HeldLock | AsyncHeldLock):
        raise wrong_type("the lock", lock, "a HeldLock or an AsyncHeldLock")
    names = lock.resources if resource is None else (check_resource(resource),)
    return [{"resource": name, "token": lock.token} for name in names]


def _executor(target: Any) -> Callable[[dict[str, object]], object]:
    if _is(target, "sqlalchemy.orm", "Session", "scoped_session"):
        # Unlike a query of the session, this flushes no pending write ahead of the fence.
        target = target.connection()
    if _is(target, "sqlalchemy.engine", "Connection"):
        text = sys.modules["sqlalchemy"].text
        if target.dialect.name in ("mysql", "mariadb"):
            return partial(target.execute, text(_ADMIT_MYSQL.format(":resource", ":token")))
        _refuse_autocommit(target.connection.dbapi_connection, "another isolation_level")
        return partial(target.scalar, text(_ADMIT.format(":resource", ":token")))
    # MySQL's fence finds out by itself whether a transaction is open.
    if any(_is(target, *each) for each in _MYSQL_CONNECTIONS.items()):
        return partial(_execute_mysql, target)
    if _is(target, "psycopg", "Connection"):
        _refuse_autocommit(target, "`with connection.transaction():`")
    elif _is(target, "psycopg2.extensions", "connection"):
        _refuse_autocommit(target, "`connection.autocommit = False`")
    # `django.db.connection` is a proxy, so its class says nothing.
    elif hasattr(target, "in_atomic_block"):
        if target.vendor == "mysql":
            return partial(_execute_mysql, target)
        target.ensure_connection()
        _refuse_autocommit(target.connection, "`with transaction.atomic():`")
    else:
        expected = "one connection of psycopg, a MySQL driver, SQLAlchemy or Django, or a Session"
        raise wrong_type("the connection", target, f"{expected}; use fence_async with asyncio")
    return partial(_execute, target)


def _execute(connection: Any, admission: dict[str, object]) -> None:
    with connection.cursor() as cursor:
        cursor.execute(_ADMIT_DBAPI, admission)
        # In psycopg's pipeline mode, only this waits for the answer.
        cursor.fetchone()


def _execute_mysql(connection: Any, admission: dict[str, object]) -> None:
    with closing(connection.cursor()) as cursor:
        cursor.execute(_ADMIT_MYSQL_DBAPI, admission)


def _is(target: object, module: str, *classes: str) -> bool:
    return any(isinstance(target, getattr(sys.modules.get(module), name, ())) for name in classes)


def _refuse_autocommit(connection: object, remedy: str) -> None:
    status = getattr(getattr(connection, "info", None), "transaction_status", 0)
    if getattr(connection, "autocommit", False) and status in _OUTSIDE_TRANSACTION:
        raise _in_autocommit(remedy)


def _in_autocommit(remedy: str) -> Invalid:
    return Invalid(
        "the connection is in autocommit mode, and the fence protects only its own "
        f"transaction: use {remedy}"
    )


@contextmanager
def _refusal_as_loss(lock: HeldLock | AsyncHeldLock) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        # SQLAlchemy and Django raise their own error from the driver's.
        states = (_sqlstate(error), _sqlstate(error.__cause__))
        if _STALE_TOKEN in states:
            lock._has_failed_check = True
            raise LockLost(lock.resource, lock.token, Loss.FENCED) from error
        if _NO_TRANSACTION in states:
            raise _in_autocommit("`BEGIN`, or Django's `with transaction.atomic():`") from error
        raise


def _sqlstate(error: BaseException | None) -> object:
    if state := getattr(error, "sqlstate", None) or getattr(error, "pgcode", None):
        return state
    # Some drivers of MySQL show only a number and a message.
    match getattr(error, "args", ()):
        case (int(number), str(message), *_) if number == _VERSION_1_NUMBER:
            states = (it for start, it in _VERSION_1_MESSAGES.items() if message.startswith(start))
            return next(states, None)
        case (int(number), *_):
            return _MYSQL_NUMBERS.get(number)
    return None
