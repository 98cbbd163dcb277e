"""The part of an engine that its cells and leases use: its settings, its reactor and its tasks."""

import asyncio
import os
import re
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, TypeVar

from .._options import Settings
from .reactor import Reactor

T = TypeVar("T")


class BaseEngine(ABC):
    def __init__(self, settings: Settings) -> None:
        self.owner = settings.owner or _default_owner()
        self.clock, self.retry_timeout = settings.clock, settings.retry_timeout
        self.is_closed = False
        self._requests: set[asyncio.Task[Any]] = set()
        self._chores: set[asyncio.Task[Any]] = set()
        self._closers: list[Callable[[], None]] = []
        self.stopping: asyncio.Task[None] | None = None
        self.reactor = Reactor.attach(self)

    def start_request(
        self,
        request: Coroutine[Any, Any, T],
        on_done: Callable[[asyncio.Task[T]], None] | None = None,
    ) -> asyncio.Task[T]:
        """Starts work that `close` cancels."""
        task = self.reactor.loop.create_task(request)
        self._requests.add(task)
        task.add_done_callback(partial(self._finish, on_done))
        return task

    def start_chore(
        self,
        chore: Coroutine[Any, Any, T],
        on_done: Callable[[asyncio.Task[T]], None] | None = None,
    ) -> asyncio.Task[T]:
        """Starts work that `close` and the end of the program wait for."""
        task = self.reactor.loop.create_task(chore)
        self._chores.add(task)
        self.reactor.chores.add(task)
        task.add_done_callback(partial(self._finish, on_done))
        return task

    def close(self, on_settled: Callable[[], None] | None = None) -> None:
        """Ends the requests, and calls back when the chores are done."""
        if on_settled is not None:
            self._closers.append(on_settled)
        if not self.is_closed:
            self.is_closed = True
            for request in self._requests:
                request.cancel()
        self.settle()

    @abstractmethod
    def settle(self) -> None:
        """Takes the next step towards the end of a closed engine."""

    @abstractmethod
    def lose_all(self) -> None:
        """Tells each holder of a loss. No server is told, because their work may still run."""

    def _finish(
        self, on_done: Callable[[asyncio.Task[T]], None] | None, task: asyncio.Task[T]
    ) -> None:
        """Does all that follows a task, because each callback costs a handle of the loop."""
        try:
            # This comes first, because it may start a chore that `close` has to wait for.
            if on_done is not None:
                on_done(task)
        finally:
            self._requests.discard(task)
            self._chores.discard(task)
            self.reactor.chores.discard(task)
            self.settle()


def _default_owner() -> str:
    """Returns `host-pid`, so that people see which process holds a lock."""
    host = re.sub(r"[^!-~]", "", socket.gethostname())[:100]
    return f"{host or 'unnamed'}-{os.getpid()}"
