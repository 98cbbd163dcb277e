"""What `lock` and `lock_all` return: a context manager that is also a decorator."""

import inspect
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import (
    AbstractAsyncContextManager,
    AbstractContextManager,
    asynccontextmanager,
    contextmanager,
)
from functools import partial, wraps
from types import TracebackType
from typing import TYPE_CHECKING, Any, Generic, ParamSpec, TypeVar, cast

from ._names import wrong_type

P = ParamSpec("P")
T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])
A = TypeVar("A", bound=Callable[..., Awaitable[Any]])

_COROUTINE = "a coroutine would run after its lock is released: use AsyncClient"
_GENERATOR = "a generator would run after its lock is released: take the lock around its loop"
_LAZY = (Iterator, AsyncIterator, AbstractContextManager, AbstractAsyncContextManager)


class _Block(Generic[T]):
    def __init__(self, make: Callable[[], T]) -> None:
        self._make = make
        self._manager = make()
        self._unused = [self._manager]

    def _use_once(self) -> T:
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


class LockBlock(_Block[AbstractContextManager[T]]):
    """Holds a lock during one `with` block, or during each call of a function that it decorates."""

    def __enter__(self) -> T:
        return self._use_once().__enter__()

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        return self._manager.__exit__(kind, error, traceback)

    if not TYPE_CHECKING:

        def __aenter__(self, *_: object) -> None:
            raise TypeError("Client.lock() needs a plain `with`: use AsyncClient for `async with`")

        __aexit__ = __aenter__

    def __call__(self, function: F) -> F:
        refuse_deferred(function)

        @wraps(function)
        def locked(*args: object, **kwargs: object) -> object:
            with self._make():
                return finished(function, function(*args, **kwargs))

        return cast(F, locked)


class AsyncLockBlock(_Block[AbstractAsyncContextManager[T]]):
    """The same for an `async with` block, or for each call of an `async def`."""

    async def __aenter__(self) -> T:
        return await self._use_once().__aenter__()

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> bool | None:
        return await self._manager.__aexit__(kind, error, traceback)

    if not TYPE_CHECKING:

        def __enter__(self, *_: object) -> None:
            raise TypeError("AsyncClient.lock() needs `async with`: use Client for a plain `with`")

        __exit__ = __enter__

    def __call__(self, function: A) -> A:
        refuse_generator(function)

        @wraps(function)
        async def locked(*args: object, **kwargs: object) -> object:
            async with self._make():
                return await finished_async(function(*args, **kwargs))

        return cast(A, locked)


def block(method: Callable[P, Iterator[T]]) -> Callable[P, LockBlock[T]]:
    """Like `contextmanager`, whose decorator would let a coroutine run without the lock."""
    manager = contextmanager(method)

    @wraps(method)
    def make(*args: P.args, **kwargs: P.kwargs) -> LockBlock[T]:
        _refuse_bare_decorator(args)
        return LockBlock(partial(manager, *args, **kwargs))

    return make


def async_block(method: Callable[P, AsyncIterator[T]]) -> Callable[P, AsyncLockBlock[T]]:
    """Like `asynccontextmanager`."""
    manager = asynccontextmanager(method)

    @wraps(method)
    def make(*args: P.args, **kwargs: P.kwargs) -> AsyncLockBlock[T]:
        _refuse_bare_decorator(args)
        return AsyncLockBlock(partial(manager, *args, **kwargs))

    return make


def _refuse_bare_decorator(args: tuple[object, ...]) -> None:
    if any(inspect.isroutine(each) for each in args):
        raise TypeError('the decorator needs the name of a resource: write @client.lock("name")')


def check_callback(callback: Callable[..., object]) -> None:
    """Raises `TypeError` for a callback whose body a call wouldn't run."""
    if not callable(callback):
        raise wrong_type("the callback", callback, "a function")
    if inspect.iscoroutinefunction(callback) or _is_generator(callback):
        raise TypeError("nothing would await or iterate the callback: pass a plain function")


def refuse_generator(function: Callable[..., object]) -> None:
    if not callable(function):
        raise wrong_type("the body", function, "a function")
    if _is_generator(function):
        raise TypeError(_GENERATOR)


def refuse_deferred(function: Callable[..., object]) -> None:
    """Raises `TypeError` if a call of `function` returns before its body has run."""
    if inspect.iscoroutinefunction(function):
        raise TypeError(_COROUTINE)
    refuse_generator(function)


def finished(function: Callable[..., object], result: T) -> T:
    """Returns the result of a call, unless it shows that a wrapper hid such a function."""
    if inspect.iscoroutine(result):
        result.close()
        raise TypeError(_COROUTINE)
    if inspect.isasyncgen(result):
        raise TypeError(_GENERATOR)
    # A wrapper may also run the body to its end, so the wrapped function alone proves nothing.
    if inspect.isawaitable(result) or isinstance(result, _LAZY):
        refuse_deferred(inspect.unwrap(function))
    return result


async def finished_async(result: Awaitable[T]) -> T:
    """Awaits the result of a call, and refuses a coroutine that the body forgot to await."""
    if inspect.isasyncgen(result):
        raise TypeError(_GENERATOR)
    if not inspect.isawaitable(result):
        raise wrong_type("the body's result", result, "an awaitable: use `async def`, or Client")
    if inspect.iscoroutine(value := await result):
        value.close()
        raise TypeError("a coroutine would run after its lock is released: await it in the body")
    return value


def _is_generator(function: Callable[..., object]) -> bool:
    return any(
        inspect.isgeneratorfunction(each) or inspect.isasyncgenfunction(each)
        for each in (function, type(function).__call__)
    )
