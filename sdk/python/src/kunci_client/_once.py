"""The decorator that runs a job in one of the processes that start it."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import closing, contextmanager, suppress
from contextvars import ContextVar
from functools import cache, partial, wraps
from typing import Any, ParamSpec, TypeVar, Unpack, overload

from ._async.client import AsyncClient
from ._async.held import AsyncHeldLock
from ._async.held import take as take_async
from ._blocks import finished, finished_async, refuse_generator
from ._clock import MS
from ._core import Core
from ._engine.refusals import unless_taken
from ._errors import Invalid, KunciError
from ._http.reads import close_ms_max
from ._names import wrong_type
from ._options import Duration, LockOptions, Wait, Wanted, nanoseconds, want
from ._sync.client import Client
from ._sync.held import HeldLock, take

P = ParamSpec("P")
T = TypeVar("T")

# No answer about the policy is no error, because the acquire that follows has its own.
_POLICY_WITHIN = 2.0

_current: ContextVar[HeldLock | AsyncHeldLock] = ContextVar("kunci_client.current_lock")


def run_once(
    resource: str,
    *,
    at_least: Duration = 0,
    client: Client | AsyncClient | None = None,
    **options: Unpack[LockOptions],
) -> "Once":
    """Decorates a plain or `async` function, so that a call runs only if its lock is free.

    A skipped call returns `None`. Any other failure to acquire, such as `Unreachable`, is raised.
    The function gets its lock from `current_lock`. After a loss the call raises `LockLost`: an
    `async` function is cancelled, and a plain one has to check its lock. Put this decorator below
    a framework's own, such as Celery's `@app.task`.

    Args:
        resource: The name of the job's lock.
        at_least: After a success, calls are skipped until this long after the grant. Choose more
            than the starts on your machines differ, and less than the job's period. After an
            exception other than `sys.exit(0)`, the lock is free at once. With a time beyond the
            policy's `closeMsMax`, a call raises `Invalid`: before the job if the policy can be
            read, and otherwise after it.
        client: Either kind serves both kinds of functions. Default: one `Client()` for all jobs,
            which reads the environment at the first call.
        **options: See `LockOptions`. The lock is exclusive.
    """
    if callable(resource):
        raise TypeError('the decorator needs the name of a resource: write @run_once("name")')
    if not isinstance(client, Client | AsyncClient | None):
        raise wrong_type("client", client, "a Client, an AsyncClient or None")
    wanted = want(resource, Wait.TRY, options)
    if wanted.mode != "exclusive":
        raise Invalid("a job that runs once has one holder: leave out shared and permits")
    return Once(wanted, nanoseconds("at_least", at_least) // MS, client)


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

    def __init__(self, wanted: Wanted, close_ms: int, client: Client | AsyncClient | None) -> None:
        self._wanted, self._close_ms, self._client = wanted, close_ms, client
        self._is_checked = close_ms == 0

    @overload
    def __call__(
        self, job: Callable[P, Coroutine[Any, Any, T]]
    ) -> Callable[P, Coroutine[Any, Any, T | None]]: ...

    @overload
    def __call__(self, job: Callable[P, T]) -> Callable[P, T | None]: ...

    def __call__(self, job: Callable[..., Any]) -> Callable[..., Any]:
        refuse_generator(job)

        def run(*args: object, **kwargs: object) -> object:
            return self._run(lambda: finished(job, job(*args, **kwargs)))

        async def run_async(*args: object, **kwargs: object) -> object:
            return await self._run_async(partial(job, *args, **kwargs))

        is_async = any(map(inspect.iscoroutinefunction, (job, type(job).__call__)))
        return wraps(job)(run_async if is_async else run)

    def _run(self, job: Callable[[], T]) -> T | None:
        core, limit, lock = self._core(), None, None
        if not self._is_checked:
            with suppress(KunciError, TimeoutError), closing(core.read(close_ms_max)) as feed:
                limit = feed.next(_POLICY_WITHIN)
            self._check(limit)
        with unless_taken():
            lock = take(core.acquire(self._wanted))
        if lock is None:
            return None
        with lock, self._running(lock):
            return job()

    async def _run_async(self, job: Callable[[], Awaitable[T]]) -> T | None:
        core, limit, lock = self._core(), None, None
        if not self._is_checked:
            with suppress(KunciError, TimeoutError), closing(core.read(close_ms_max)) as feed:
                async with asyncio.timeout(_POLICY_WITHIN):
                    limit = await feed.next_async()
            self._check(limit)
        with unless_taken():
            lock = await take_async(core.acquire(self._wanted))
        if lock is None:
            return None
        async with lock:
            with self._running(lock):
                return await finished_async(job())

    def _core(self) -> Core:
        return (self._client or _shared_client())._core

    def _check(self, limit: int | None) -> None:
        if limit is not None and self._close_ms > limit:
            raise Invalid(
                f"at_least is {self._close_ms / 1_000} s, expected at most {limit / 1_000} s: "
                "use less, or raise closeMsMax with `kunci policy`"
            )
        self._is_checked = True

    @contextmanager
    def _running(self, lock: HeldLock | AsyncHeldLock) -> Iterator[None]:
        outer, has_succeeded = _current.set(lock), False
        try:
            yield
            has_succeeded = True
        except SystemExit as exiting:
            has_succeeded = exiting.code in (None, 0)
            raise
        finally:
            if has_succeeded:
                lock._block_closes_for = self._close_ms / 1_000
            # A dropped coroutine is closed in another context.
            with suppress(ValueError):
                _current.reset(outer)
