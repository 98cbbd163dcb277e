"""Gives the futures of asyncio and concurrent.futures one interface."""

import asyncio
import concurrent.futures
import inspect
from collections.abc import Callable
from typing import Any, TypeAlias, TypeGuard

from ._engine.reactor import call_on

AnyFuture: TypeAlias = asyncio.Future[Any] | concurrent.futures.Future[Any]
# The result and the error of a future that is done.
Outcome: TypeAlias = tuple[object, BaseException | None]

# A `TaskGroup` raises a group after it has cancelled its other tasks.
# A broken pool fails all its futures before its other workers have ended.
_GIVING_UP = (
    TimeoutError,
    concurrent.futures.CancelledError,
    ExceptionGroup,
    concurrent.futures.BrokenExecutor,
)
# Causes can form a circle.
_CAUSES_MAX = 16


def is_future(value: object) -> TypeGuard[AnyFuture]:
    # `isinstance` would evaluate a lazy object, such as Django's.
    return issubclass(type(value), (asyncio.Future, concurrent.futures.Future))


def outcomes_of(returned: AnyFuture) -> dict[AnyFuture, Outcome | None]:
    """Returns the outcome of a future, of those that it gathers, and of one that is its result.

    The outcome of an unfinished future is `None`.
    """
    outcomes: dict[AnyFuture, Outcome | None] = {}
    for future in (futures := [returned]):
        if future not in outcomes:
            outcome = outcomes[future] = _outcome_of(future)
            # A `gather` is done at its first failure, and has no public way to its children.
            futures += getattr(future, "_children", ())
            if outcome and is_future(result := outcome[0]):
                futures.append(result)
    return outcomes


def _outcome_of(future: AnyFuture) -> Outcome | None:
    if not future.done():
        return None
    # `exception()` would keep asyncio from reporting an error that the program never reads.
    error = asyncio.CancelledError() if future.cancelled() else future._exception
    return (future.result() if error is None else None), error


def may_have_left_work(error: BaseException) -> bool:
    """Recognises a cancellation or a timeout, which ends a wait but not what was waited for."""
    for _ in range(_CAUSES_MAX):
        if isinstance(error, _GIVING_UP) or not isinstance(error, Exception | SystemExit):
            return True
        if (cause := error.__cause__ or error.__context__) is None:
            return False
        error = cause
    return True


def when_done(future: AnyFuture, callback: Callable[[object], None]) -> None:
    """Any thread may call this. The future of a closed event loop never calls back."""
    if isinstance(future, asyncio.Future) and future.get_loop() != asyncio._get_running_loop():
        call_on(future.get_loop(), lambda: future.add_done_callback(callback))
    else:
        future.add_done_callback(callback)


def runners() -> list[object]:
    """Returns the event loop, task or thread pool's future that runs the caller."""
    frame, loop = inspect.currentframe(), asyncio._get_running_loop()
    while frame and frame.f_code.co_qualname != "_WorkItem.run":
        frame = frame.f_back
    in_pool = frame and getattr(frame.f_locals["self"], "future", None)
    found = (loop, loop and asyncio.current_task(), in_pool)
    return [each for each in found if each is not None]
