"""Finds Django's open transactions, and follows them to their end.

Django isn't imported here: a program that has a transaction has imported it.
"""

import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Protocol

# The status that psycopg and psycopg2 give a transaction in which a statement has failed.
_PQTRANS_INERROR = 3


class Follower(Protocol):
    def check(self) -> None:
        """Is called before the commit. An exception rolls the transaction back instead."""

    def undo(self) -> None:
        """Is called when a rollback to a savepoint undoes what was written before this followed."""

    def end(self, transaction: "Transaction", *, is_committed: bool) -> None:
        """Is called when the database has ended the transaction, before `on_commit` hooks run."""


class Transaction:
    """The current transaction of one connection.

    Django has no hook for a rollback, nor one that can prevent a commit. So this wraps the three
    methods through which each backend ends a transaction, and those of savepoints, in this one
    connection.
    """

    def __init__(self, connection: Any) -> None:
        self.followers: list[Follower] = []
        self._connection = connection
        connection._commit = self._wrap(connection._commit, is_commit=True)
        connection._rollback = self._wrap(connection._rollback, is_commit=False)
        connection._close = self._wrap(connection._close, is_commit=False)
        # The followers that were there when a savepoint was made. A rollback to it spares them.
        self._spared: dict[str, list[Follower]] = {}
        self._watch_savepoints(connection._savepoint, connection._savepoint_rollback)

    def _watch_savepoints(
        self, make: Callable[[str], object], roll_back: Callable[[str], object]
    ) -> None:
        def made(name: str) -> object:
            if self.followers:
                self._spared[name] = list(self.followers)
            return make(name)

        def rolled_back(name: str) -> object:
            for follower in self.followers:
                if follower not in self._spared.get(name, ()):
                    follower.undo()
            return roll_back(name)

        self._connection._savepoint, self._connection._savepoint_rollback = made, rolled_back

    def _wrap(self, end: Callable[[], object], *, is_commit: bool) -> Callable[[], object]:
        def wrapped() -> object:
            if is_commit:
                self._check()
            is_committed = False
            try:
                will_commit = is_commit and not _is_aborted(self._connection)
                result = end()
                is_committed = will_commit
            finally:
                self._tell(is_committed=is_committed)
            return result

        return wrapped

    def _check(self) -> None:
        try:
            for follower in self.followers:
                follower.check()
        except BaseException:
            # `atomic` rolls back only after a `DatabaseError`, and otherwise turns autocommit on,
            # which commits in MySQL.
            try:
                self._connection.rollback()
            except Exception:
                self._connection.close()
            raise

    def _tell(self, *, is_committed: bool) -> None:
        self._spared.clear()
        while self.followers:
            try:
                self.followers.pop().end(self, is_committed=is_committed)
            except BaseException:
                self._tell(is_committed=is_committed)
                raise


def open_transactions() -> list[Transaction]:
    """Returns this thread's transactions that an `atomic` block is in, and that can commit."""
    handler = getattr(sys.modules.get("django.db"), "connections", None)
    if handler is None:
        return []
    # Unlike `connections.all()`, this loads neither the settings nor a database's driver.
    aliases = getattr(handler, "__dict__", {}).get("settings", ())
    found = (getattr(getattr(handler, "_connections", None), alias, None) for alias in aliases)
    return [_transaction_of(each) for each in found if each is not None and _may_commit(each)]


async def is_inside_transaction() -> bool:
    """Says whether a coroutine's queries go to a transaction around `async_to_sync`."""
    sync = sys.modules.get("asgiref.sync")
    if sync and "django.db" in sys.modules and getattr(sync.AsyncToSync.executors, "current", None):
        # A task may outlive the call of `async_to_sync`, whose thread then takes no more work.
        with suppress(RuntimeError):
            return bool(await sync.sync_to_async(open_transactions)())
    return False


def _is_aborted(connection: Any) -> bool:
    """After a failed statement, PostgreSQL turns a commit into a rollback, and reports no error."""
    info = getattr(connection.connection, "info", None)
    return getattr(info, "transaction_status", None) == _PQTRANS_INERROR


def _may_commit(connection: Any) -> bool:
    if not connection.in_atomic_block or connection.closed_in_transaction:
        return False
    # `TestCase` rolls its transaction back, with all blocks inside.
    blocks = getattr(connection, "atomic_blocks", ())
    return not any(getattr(block, "_from_testcase", False) for block in blocks)


def _transaction_of(connection: Any) -> Transaction:
    found: Transaction | None = vars(connection).get("_kunci_transaction")
    if found is None:
        found = connection._kunci_transaction = Transaction(connection)
    return found
