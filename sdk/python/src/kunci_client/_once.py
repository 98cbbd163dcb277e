"""The decorator that runs a job in one of the processes that start it."""

import inspect
import traceback
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from contextvars import ContextVar
from functools import cache, partial, wraps
from itertools import pairwise
from typing import Any, ParamSpec, TypeVar, Unpack, overload

from ._async.client import AsyncClient
from ._async.held import AsyncHeldLock
from ._async.held import take as take_async
from ._blocks import finished, finished_async, refuse_generator
from ._clock import MS
from ._django import open_transactions
from ._engine.job import AcquireJob
from ._engine.lease import GIVEN_BACK
from ._engine.refusals import unless_skipped
from ._errors import Certainty, Invalid
from ._names import wrong_type
from ._options import Duration, LockOptions, Wait, Wanted, nanoseconds, want
from ._state import Loss
from ._sync.client import Client
from ._sync.held import HeldLock, take

P = ParamSpec("P")
T = TypeVar("T")

_current: ContextVar[HeldLock | AsyncHeldLock] = ContextVar("kunci_client.current_lock")


def run_once(
    resource: str,
    *,
    at_least: Duration = 0,
    fail_if_busy: bool = False,
    client: Client | AsyncClient | None = None,
    **options: Unpack[LockOptions],
) -> "Once":
    """Decorates a plain or `async` function, so that a call runs only if its lock is free.

    A skipped call returns `None`, and logs until when the job is skipped, at the level `INFO`. Any
    other failure to acquire, such as `Unreachable`, is raised.

    The function gets its lock from `current_lock`. After a loss the call raises `LockLost`: an
    `async` function is cancelled, and a plain one has to check its lock. Put this decorator below
    a framework's own, such as Celery's `@app.task`.

    If the function returns an unfinished future, the job ends with it. Work in `asyncio.to_thread`
    outlives a cancelled function and its lock, so decorate the function that runs in the thread.

    Args:
        resource: The name of the job's lock.
        at_least: After a success, calls are skipped until this long after the grant. Choose more
            than the starts on your machines differ, and at most half of the job's period, because
            this time stands still while the cluster is down: 12 hours for a daily job. With an
            interval timer, choose the whole period, and call several times in each. After an
            exception other than the job's own `sys.exit(0)`, the lock is free at once. With a time
            beyond the policy's `closeMsMax`, a call raises `Invalid` before the job.
        fail_if_busy: Skips only a job that is done, and raises `Busy` if the lock isn't free for
            another reason, such as a holder that may have died. If you retry then, `at_least` must
            exceed the job's duration plus the pause between retries.
        client: Either kind serves both kinds of functions. Default: one `Client()` for all jobs,
            which reads the environment at the first call.
        **options: See `LockOptions`. The lock is exclusive.
    """
    if callable(resource):
        raise TypeError('the decorator needs the name of a resource: write @run_once("name")')
    if not isinstance(client, Client | AsyncClient | None):
        raise wrong_type("client", client, "a Client, an AsyncClient or None")
    if not isinstance(fail_if_busy, bool):
        raise Invalid(f"fail_if_busy is {fail_if_busy!r}: expected True or False")
    wanted = want(resource, Wait.TRY, options)
    if wanted.mode != "exclusive":
        raise Invalid("a job that runs once has one holder: leave out shared and permits")
    return Once(wanted, nanoseconds("at_least", at_least) // MS, client, fail_if_busy=fail_if_busy)


def current_lock() -> HeldLock | AsyncHeldLock:
    """Returns the lock of the innermost running `run_once` function, from a context variable.

    Raises:
        RuntimeError: No such function runs in this thread or task.
    """
    if (lock := _current.get(None)) is None:
        raise RuntimeError("there is no current lock: call this inside a @run_once function")
    return lock


@cache
def _shared_client() -> Client:
    return Client()


class Once:
    """What `run_once` returns."""

    def __init__(
        self,
        wanted: Wanted,
        close_ms: int,
        client: Client | AsyncClient | None,
        *,
        fail_if_busy: bool = False,
    ) -> None:
        self._wanted, self._close_ms, self._client = wanted, close_ms, client
        self._fail_if_busy = fail_if_busy

    @overload
    def __call__(
        self, job: Callable[P, Coroutine[Any, Any, T]]
    ) -> Callable[P, Coroutine[Any, Any, T | None]]: ...

    @overload
    def __call__(self, job: Callable[P, T]) -> Callable[P, T | None]: ...

    def __call__(self, job: Callable[..., Any]) -> Callable[..., Any]:
        refuse_generator(job)

        def run(*args: object, **kwargs: object) -> object:
            return self._run(lambda lock: finished(lock, job, job(*args, **kwargs)))

        async def run_async(*args: object, **kwargs: object) -> object:
            return await self._run_async(partial(job, *args, **kwargs))

        is_async = any(map(inspect.iscoroutinefunction, (job, type(job).__call__)))
        return wraps(job)(run_async if is_async else run)

    def _run(self, job: Callable[[HeldLock], T]) -> T | None:
        lock = None
        with self._skipping():
            lock = take(self._acquire())
        if lock is None:
            return None
        with lock, self._running(lock):
            return job(lock)

    async def _run_async(self, job: Callable[[], Awaitable[T]]) -> T | None:
        lock = None
        with self._skipping():
            lock = await take_async(self._acquire())
        if lock is None:
            return None
        async with lock:
            with self._running(lock):
                return await finished_async(lock, job())

    def _acquire(self) -> AcquireJob:
        return (self._client or _shared_client())._core.acquire_once(self._wanted, self._close_ms)

    def _skipping(self) -> AbstractContextManager[None]:
        return unless_skipped(self._wanted.resource, fail_if_busy=self._fail_if_busy)

    @contextmanager
    def _running(self, lock: HeldLock | AsyncHeldLock) -> Iterator[None]:
        outer = _current.set(lock)
        try:
            yield
            self._finish(lock)
        except SystemExit as exiting:
            if exiting.code in (None, 0) and not _is_from_signal_handler(exiting):
                loss = self._finish(lock)
                if loss and loss is not Loss.FORKED:
                    raise lock._lease.lost_by(loss, Certainty.UNKNOWN) from exiting
            raise
        finally:
            # A dropped coroutine is closed in another context.
            with suppress(ValueError):
                _current.reset(outer)

    def _finish(self, lock: HeldLock | AsyncHeldLock) -> Loss | None:
        """Has the release mark the job as done, or returns the loss that may have cut it short."""
        if lock._work is None and not open_transactions():
            lock._end(GIVEN_BACK)
        if (loss := lock._lease.loss()) is None:
            lock._block_closes_for = self._close_ms / 1_000
        return loss


def _is_from_signal_handler(error: BaseException) -> bool:
    """Recognises a handler by its argument, which is the frame that it has interrupted."""
    for (caller, _), (frame, _) in pairwise(traceback.walk_tb(error.__traceback__)):
        names, rest, _, values = inspect.getargvalues(frame)
        arguments = [values.get(name) for name in names]
        if rest and isinstance(values.get(rest), tuple):
            arguments += values[rest]
        if any(argument is caller for argument in arguments):
            return True
    return False
