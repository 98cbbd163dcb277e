"""Keeps a lock until its function's future is done, and orders later requests after the release.

The caller gets the function's own future, and may see its result before the library does. So each
acquire, status, close and exit of this process first looks at the futures that concern it.
"""

import asyncio
import atexit
import sys
import weakref
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from functools import lru_cache, partial
from typing import TYPE_CHECKING, Any, TypeVar

from ._engine.engine import Engine
from ._engine.give_up import give_back
from ._engine.lease import GIVEN_BACK
from ._engine.reactor import Reactor
from ._futures import AnyFuture, may_have_left_work, outcomes_of, runners, when_done
from ._log import alert, alert_once
from ._options import Closing

if TYPE_CHECKING:
    from ._held import Holding

T = TypeVar("T")

# For each resource. The references are weak, so that a lock expires if its future is dropped.
_works = weakref.WeakValueDictionary[str, set[weakref.ref["Work"]]]()
# The engine, the resources and the ids of the `runners` of each acquire that waits.
_waits: dict[object, tuple[Engine, set[str], set[int]]] = {}


class Work:
    """The future for which a lock outlasts its function. Any thread may look at it."""

    def __init__(self, lock: "Holding", future: AnyFuture, loop: object) -> None:
        self._lock, self._lease, self.future, self._loop = lock, lock._lease, future, loop
        self._groups = [_works.setdefault(name, set()) for name in lock.resources]
        self._is_released = asyncio.Event()
        self._has_ended = self._is_releasing = False

    def begin(self) -> None:
        for group in self._groups:
            group.add(weakref.ref(self, group.discard))
        _finish_before_child_exits(self._lease.engine.reactor)
        self._lease.engine.reactor.post(self._give_way)
        self._follow()

    def _follow(self, _: object = None) -> None:
        if (future := self._look()) is not None:
            when_done(future, self._follow)

    def _look(self) -> AnyFuture | None:
        """Returns an unfinished future, or else ends the lock."""
        if self._has_ended:
            return None
        outcomes = outcomes_of(self.future)
        if unfinished := [future for future, outcome in outcomes.items() if not outcome]:
            return unfinished[-1]
        errors = [it[1] for it in outcomes.values() if it and it[1] is not None]
        if loss := self._lease.loss():
            alert("the lock on %r was lost (%s) under its future", self._lease.resource, loss)
        if any(map(may_have_left_work, errors)):
            self._lock._let_expire("its future was cancelled or timed out, and its work may go on")
        if errors and self._lock._block_closing == "done":
            self._lease.note_failure(errors[0])
        self._end(0 if errors or loss else self._lock._block_closing)
        return None

    def _give_way(self, *only: object) -> None:
        """Releases the lock if a future, or the event loop that it needs, waits for the lock."""
        needed, lease = self._runners(), self._lease
        for engine, resources, waiting in map(_waits.__getitem__, only or _waits):
            if engine is lease.engine and waiting & needed and resources & set(lease.resources):
                message = "the lock on %r is released early, because its own future waits for it"
                alert_once(message, lease.resource)
                # A job isn't done before its future is.
                self._end(0)

    def _runners(self) -> set[int]:
        return set(map(id, (*outcomes_of(self.future), self._loop)))

    def _end(self, closing: Closing) -> None:
        self._lock._end(GIVEN_BACK)
        self._lease.engine.reactor.post(partial(self._release, closing))
        self._has_ended = True

    def _release(self, closing: Closing) -> None:
        if not self._is_releasing:
            self._is_releasing = True
            if self._lock._is_left_to_expire or not give_back(self._lease, closing, self._forget):
                self._forget()

    def _forget(self, release: asyncio.Task[Any] | None = None) -> None:
        self._is_released.set()
        for group in self._groups:
            group.discard(weakref.ref(self))
        if release and not release.cancelled() and (error := release.result()):
            alert("the lock on %r had a failed release: %s", self._lease.resource, str(error))


def _works_on(resources: Iterable[str]) -> list[Work]:
    if not _works:
        return []
    works = [each() for name in resources for each in list(_works.get(name, ()))]
    return [work for work in works if work and work._lease.engine.reactor is Reactor.current]


def is_needed_by_work_on(resource: str) -> bool:
    """Says whether the resource is held for a future that can't end while the caller waits."""
    unfinished = [work for work in _works_on([resource]) if work._look() is not None]
    return any(not work._runners().isdisjoint(map(id, runners())) for work in unfinished)


@atexit.register
def end_finished_work() -> None:
    """Starts the releases that are due. A close and the exit then wait for them."""
    for work in _works_on([each.key for each in _works.valuerefs()]):
        work._look()


@lru_cache(maxsize=1)
def _finish_before_child_exits(reactor: Reactor) -> None:
    """A forked child of `multiprocessing` runs that module's finalizers, but not `atexit`."""

    def finish() -> None:
        end_finished_work()
        reactor.finish_chores()

    if util := sys.modules.get("multiprocessing.util"):
        util.Finalize(None, finish, exitpriority=0)


def after_finished_work(
    resources: set[str], request: Callable[[Engine], Awaitable[T]], *, may_wait: bool = False
) -> Callable[[Engine], Coroutine[Any, Any, T]]:
    """Has a request wait for the releases that are due on its resources."""
    waiting = runners() if may_wait else []
    due = [work._is_released for work in _works_on(resources) if work._look() is None]

    async def ordered(engine: Engine) -> T:
        _waits[request] = (engine, resources, set(map(id, waiting)))
        try:
            for work in _works_on(resources if waiting else ()):
                work._give_way(request)
            for is_released in due:
                await is_released.wait()
            return await request(engine)
        finally:
            del _waits[request]

    return ordered
