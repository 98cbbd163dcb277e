"""The decorator that runs a job in one of the processes that start it."""

import inspect
import traceback
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from datetime import tzinfo
from functools import cache, partial, wraps
from itertools import pairwise
from typing import Any, ParamSpec, TypeVar, Unpack, overload

from ._async.client import AsyncClient
from ._async.held import AsyncHeldLock
from ._async.held import take as take_async
from ._blocks import finished, finished_async, refuse_generator
from ._calendar import Crontab
from ._django import open_transactions
from ._engine.job import AcquireJob
from ._engine.lease import GIVEN_BACK
from ._engine.start import unless_done
from ._errors import Certainty, Invalid, unrecorded
from ._names import check_resource, wrong_type
from ._options import Duration, LockOptions, Schedule, Wait, Wanted, want
from ._schedule import as_started_now, schedule_of, standby_wait
from ._state import Loss
from ._sync.client import Client
from ._sync.held import HeldLock, take
from ._template import NameTemplate
from ._work import is_needed_by_work_on

P = ParamSpec("P")
T = TypeVar("T")

# The locks of the jobs around the running code, with the innermost last.
_current: ContextVar[tuple[HeldLock | AsyncHeldLock, ...]] = ContextVar(
    "kunci_client.current_lock", default=()
)


def run_once(
    resource: str,
    *,
    cron: str | Crontab | None = None,
    tz: str | tzinfo | None = None,
    every: Duration | None = None,
    at_least: Duration | None = None,
    attempts: int | None = None,
    retry_after: Duration | None = None,
    again: bool = False,
    wait: Duration | None = None,
    fail_if_busy: bool = False,
    client: Client | AsyncClient | None = None,
    **options: Unpack[LockOptions],
) -> "Once":
    """Decorates a plain or `async` function, so that it succeeds once for each scheduled time.

    A call runs the function, or returns `None` if the job is done. While another call runs it, the
    call stands by: it returns `None` when that run succeeds, and takes over if it fails or dies.
    A run has failed if it raises any exception other than the job's own `sys.exit(0)`. The job's
    record has the type of that exception, and never its message.

    The function gets its lock from `current_lock`. After a loss the call raises `LockLost`: an
    `async` function is cancelled, and a plain one has to check its lock. Put this decorator below
    a framework's own, such as Celery's `@app.task`.

    If the function returns an unfinished future, the job ends with it. Work in `asyncio.to_thread`
    outlives a cancelled function and its lock, so decorate the function that runs in the thread.

    Args:
        resource: The name of the job, and of its lock. Fields such as `report/{customer}` or
            `report/{customer.id}` are filled from each call's arguments, as by `str.format`. Write
            `{{` and `}}` for literal braces.
        cron: The job's calendar: an expression of crontab(5) such as `0 5 * * *`, or a `crontab` of
            Celery. The server checks it at each call. Give one of `cron`, `every` and `at_least`.
        tz: The zone of `cron`: a name such as `Europe/Berlin`, or a `ZoneInfo`. Default: for a
            `crontab`, that of its Celery app. Otherwise that of the variable `TZ`, which Django
            sets to its `TIME_ZONE`, or else the machine's. On Windows, give it unless that is UTC.
        every: For an interval timer, the time between two starts on one machine: from 1 s to the
            policy's `closeMsMax`.
        at_least: For a job without a schedule: it stays done until this long after the start of its
            successful run.
        attempts: How many runs a scheduled time or a period may have: 1 to 1,000. Choose 1 for work
            that must not be repeated even after a crash. Default: 3.
        retry_after: The pause after a failed run, which may be 0. Default: 10 s after the first
            failure and a minute after each further one, or a tenth of the period if that is less.
        again: Runs the function even if the job is done, and leaves its schedule alone.
        wait: How long a call stands by at most. Default: until the period is over. With `at_least`
            that is twice that time, and at least an hour.
        fail_if_busy: Raises `Busy` in place of standing by. It is for a task queue that retries.
        client: Either kind serves both kinds of functions. Default: one `Client()` for all jobs,
            which reads the environment at the first call.
        **options: See `LockOptions`. The lock is exclusive.

    Raises:
        Busy: A call didn't run the job, and the job isn't done.
        OtherSchedule: The job has just succeeded by another schedule than this one.
        Unrecorded: The function has succeeded, but the cluster didn't confirm that before the
            lease ended. The job may run again.
        KunciError: An argument is invalid, a server refused, or all were unavailable.
    """
    if callable(resource):
        raise TypeError('the decorator needs the name of a resource: write @run_once("name")')
    if not isinstance(client, Client | AsyncClient | None):
        raise wrong_type("client", client, "a Client, an AsyncClient or None")
    wanted = want(resource, standby_wait(wait, fail_if_busy=fail_if_busy), options)
    if wanted.mode != "exclusive":
        raise Invalid("a job that runs once has one holder: leave out shared and permits")
    schedule = schedule_of(
        cron=cron,
        tz=tz,
        every=every,
        at_least=at_least,
        attempts=attempts,
        retry_after=retry_after,
        again=again,
    )
    return Once(wanted, partial(as_started_now, schedule, cron), client)


def current_lock() -> HeldLock | AsyncHeldLock:
    """Returns the lock of the innermost running `run_once` function, from a context variable.

    Raises:
        RuntimeError: No such function runs in this thread or task.
    """
    if not (locks := _current.get()):
        raise RuntimeError("there is no current lock: call this inside a @run_once function")
    return locks[-1]


@cache
def _shared_client() -> Client:
    return Client()


class Once:
    """What `run_once` returns."""

    def __init__(
        self, wanted: Wanted, schedule: Callable[[], Schedule], client: Client | AsyncClient | None
    ) -> None:
        self._wanted, self._schedule, self._client = wanted, schedule, client

    @overload
    def __call__(
        self, job: Callable[P, Coroutine[Any, Any, T]]
    ) -> Callable[P, Coroutine[Any, Any, T | None]]: ...

    @overload
    def __call__(self, job: Callable[P, T]) -> Callable[P, T | None]: ...

    def __call__(self, job: Callable[..., Any]) -> Callable[..., Any]:
        refuse_generator(job)
        template = NameTemplate(self._wanted.resource, job)

        def run(*args: object, **kwargs: object) -> object:
            name = template.fill(args, kwargs)
            return self._run(name, lambda lock: finished(lock, job, job(*args, **kwargs)))

        async def run_async(*args: object, **kwargs: object) -> object:
            return await self._run_async(template.fill(args, kwargs), partial(job, *args, **kwargs))

        is_async = any(map(inspect.iscoroutinefunction, (job, type(job).__call__)))
        return wraps(job)(run_async if is_async else run)

    def _run(self, name: str, job: Callable[[HeldLock], T]) -> T | None:
        lock = None
        with unless_done(name):
            lock = take(self._acquire(name))
        if lock is None:
            return None
        with lock, self._running(lock):
            return job(lock)

    async def _run_async(self, name: str, job: Callable[[], Awaitable[T]]) -> T | None:
        lock = None
        with unless_done(name):
            lock = await take_async(self._acquire(name))
        if lock is None:
            return None
        async with lock:
            with self._running(lock):
                return await finished_async(lock, job())

    def _acquire(self, name: str) -> AcquireJob:
        wanted = self._wanted._replace(resource=check_resource(name), schedule=self._schedule())
        is_nested = any(lock.resource == wanted.resource for lock in _held_around())
        if is_nested or is_needed_by_work_on(wanted.resource):
            # A standby would wait for a run that waits for it.
            wanted = wanted._replace(wait=Wait.TRY)
        return (self._client or _shared_client())._core.acquire(wanted)

    @contextmanager
    def _running(self, lock: HeldLock | AsyncHeldLock) -> Iterator[None]:
        outer = _current.set((*_held_around(), lock))
        try:
            yield
            self._finish(lock)
        except SystemExit as exiting:
            if exiting.code in (None, 0) and not _is_from_signal_handler(exiting):
                loss = self._finish(lock)
                if loss and loss is not Loss.FORKED:
                    raise lock._lease.lost_by(loss, Certainty.UNKNOWN) from exiting
            else:
                lock._lease.note_failure(exiting)
            raise
        except BaseException as error:
            lock._lease.note_failure(error)
            raise
        finally:
            # A dropped coroutine is closed in another context.
            with suppress(ValueError):
                _current.reset(outer)

    def _finish(self, lock: HeldLock | AsyncHeldLock) -> Loss | None:
        """Has the release mark the job as done, or returns the loss that may have cut it short."""
        if lock._work is None and not open_transactions():
            lock._end(GIVEN_BACK)
        if loss := lock._lease.loss():
            return loss
        if lock._own_closing == 0:
            why = "it has released its own lock, which counts as a failure, so leave that out"
            raise unrecorded(lock.resource, why)
        lock._block_closing = "done"
        return None


def _held_around() -> list[HeldLock | AsyncHeldLock]:
    """Leaves out the jobs that have ended. A task that one of them has made may outlive it."""
    return [lock for lock in _current.get() if lock.loss is None]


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
