"""What `lock` and `lock_all` return: a context manager that is also a decorator."""

import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from functools import partial, wraps
from types import TracebackType
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

from ._async.held import AsyncHeldLock
from ._callables import is_generator
from ._held import Holding
from ._names import wrong_type
from ._template import NameTemplate

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])
A = TypeVar("A", bound=Callable[..., Awaitable[Any]])

_COROUTINE = (
    "a coroutine would run after its lock is released: use AsyncClient, directly on the `async def`"
)
_GENERATOR = "a generator would run after its lock is released: take the lock around its loop"
# The modules of a Celery task's class, and of the proxy that stands for a task.
_CELERY_TASKS = ("celery.app.task", "celery.local")
_LAZY = (Iterator, AsyncIterator, AbstractContextManager, AbstractAsyncContextManager)


class _Block(Generic[T]):
    # No generator holds the lock here. The garbage collector or an ending event loop would close
    # it, and so release the lock in the middle of the block.
    _lock: Any

    def __init__(self, names: object, acquire: Callable[[Any], T]) -> None:
        self._names, self._acquire = names, acquire
        self._unused = [partial(acquire, names)]

    def _use_once(self) -> Callable[[], T]:
        try:
            return self._unused.pop()
        except IndexError:
            raise RuntimeError("the result of lock() works only once: call lock() again") from None

    # A type checker would take this to mean that every attribute exists.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> object:
            raise AttributeError(
                f"the result of lock() has no {name!r}: use it in a `with` block or as a "
                "decorator, or call client.acquire(resource) for a lock that you release yourself"
            )


class LockBlock(_Block[T]):
    """Holds a lock during one `with` block, or during each call of a function that it decorates."""

    def __enter__(self) -> T:
        lock = self._lock = self._use_once()()
        try:
            self._lock.__enter__()
        except BaseException:
            self._lock._begin_release().abandon()
            raise
        return lock

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        try:
            self._lock.__exit__(kind, error, traceback)
        except BaseException:
            # An interrupt may have come before the release began.
            if not self._lock._outlasts_block and self._lock._leave_block(error, traceback):
                self._lock._begin_release().abandon()
            raise
        return None

    if not TYPE_CHECKING:

        def __aenter__(self, *_: object) -> None:
            raise TypeError("Client.lock() needs a plain `with`: use AsyncClient for `async with`")

        __aexit__ = __aenter__

    def __call__(self, function: F) -> F:
        refuse_deferred(function)
        template = NameTemplate(self._names, function)

        @wraps(function)
        def locked(*args: object, **kwargs: object) -> object:
            with LockBlock[Any](template.fill(args, kwargs), self._acquire) as lock:
                return finished(lock, function, function(*args, **kwargs))

        return cast(F, locked)


class AsyncLockBlock(_Block[Awaitable[T]]):
    """The same for an `async with` block, or for each call of an `async def`."""

    async def __aenter__(self) -> T:
        lock = self._lock = await self._use_once()()
        try:
            await self._lock.__aenter__()
        except BaseException:
            self._lock._begin_release().abandon()
            raise
        return lock

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        await self._lock.__aexit__(kind, error, traceback)
        return None

    if not TYPE_CHECKING:

        def __enter__(self, *_: object) -> None:
            raise TypeError("AsyncClient.lock() needs `async with`: use Client for a plain `with`")

        __exit__ = __enter__

    def __call__(self, function: A) -> A:
        refuse_generator(function)
        template = NameTemplate(self._names, function)

        @wraps(function)
        async def locked(*args: object, **kwargs: object) -> object:
            async with AsyncLockBlock[Any](template.fill(args, kwargs), self._acquire) as lock:
                return await finished_async(lock, function(*args, **kwargs))

        return cast(A, locked)


def refuse_bare_decorator(resource: object) -> None:
    if type(resource) is not str and inspect.isroutine(resource):
        raise TypeError('the decorator needs the name of a resource: write @client.lock("name")')


def refuse_generator(function: Callable[..., object]) -> None:
    if not callable(function):
        raise wrong_type("the body", function, "a function")
    if any(kind.__module__ in _CELERY_TASKS for kind in type(function).__mro__):
        raise TypeError(
            "a worker would run this Celery task without the lock: "
            "put kunci's decorator below @app.task"
        )
    if is_generator(function):
        raise TypeError(_GENERATOR)


def refuse_deferred(function: Callable[..., object]) -> None:
    """Raises `TypeError` if a call of `function` returns before its body has run."""
    if inspect.iscoroutinefunction(function):
        raise TypeError(_COROUTINE)
    refuse_generator(function)


def finished(lock: Holding, function: Callable[..., object], result: T) -> T:
    """Returns the result of a call, unless it shows that a wrapper hid such a function."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(_COROUTINE)
    if inspect.isasyncgen(result):
        raise TypeError(_GENERATOR)
    lock._keep_for(result, is_plain=True)
    # A wrapper may also run the body to its end, so the wrapped function alone proves nothing.
    if not lock._work and (inspect.isawaitable(result) or isinstance(result, _LAZY)):
        refuse_deferred(inspect.unwrap(function))
    return result


async def finished_async(lock: AsyncHeldLock, result: Awaitable[T]) -> T:
    """Awaits the result of a call, and refuses a coroutine that the body forgot to await."""
    if inspect.isasyncgen(result):
        raise TypeError(_GENERATOR)
    if not inspect.isawaitable(result):
        lock._keep_for(result)
        raise wrong_type("the body's result", result, "an awaitable: use `async def`, or Client")
    if inspect.iscoroutine(value := await result):
        value.close()
        raise TypeError("a coroutine would run after its lock is released: await it in the body")
    lock._keep_for(value)
    lock._cancel_tasks_at_loss()
    return value
