"""The client for asyncio."""

from collections.abc import Iterable
from contextlib import closing
from typing import Self, Unpack

from .._bases import _BaseClient
from .._blocks import AsyncLockBlock, refuse_bare_decorator
from .._engine.refusals import unless_taken
from .._http import reads
from .._options import Duration, LockOptions, Wait, want, want_all, want_any, want_to_lead
from .._status import Listing, Status
from .._transferred import Transferred
from .._watch import AsyncWatch, establish_async
from .election import AsyncElection
from .held import AsyncHeldLock, take


class AsyncClient(_BaseClient):
    """A client of one cluster. Any tasks and event loops may share it, and it survives a fork.

    As an asynchronous context manager it connects at the beginning and closes at the end.
    """

    async def connect(self) -> Self:
        """Waits until a node has answered, and returns the client. See `Client.connect`."""
        await self._core.connect().wait_async()
        return self

    def lock(
        self,
        resource: str,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncLockBlock[AsyncHeldLock]:
        """Holds a lock during an `async with` block. The arguments are those of `acquire`.

        At a loss the task is cancelled, and the block raises `LockLost`. Any other cancellation,
        such as that of `asyncio.timeout`, passes through. As with a timeout, a generator must not
        yield inside the block. The end of the block releases the lock. The block's own error takes
        precedence, and a release that no server confirms is only logged.

        A cancellation doesn't stop a thread. So after a timeout, work in `asyncio.to_thread` or an
        executor goes on without the lock. Take the lock inside that thread, with `Client.lock`.

        As a decorator of an `async def` it holds the lock during each call. If the function returns
        a task or a future, the lock is held until that is done.

        Raises:
            LockLost: The lock was lost before the block ended.
            KunciError: The lock wasn't acquired, and the block didn't run.
        """
        refuse_bare_decorator(resource)
        return AsyncLockBlock(
            resource, lambda name: self.acquire(name, wait=wait, request_id=request_id, **options)
        )

    async def acquire(
        self,
        resource: str,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncHeldLock:
        """Waits for a lock, in the order of arrival. Locks aren't reentrant.

        After an error or a cancellation, the client cancels the request in the background, and
        releases the lock if it was already granted.

        Arguments and errors are those of `Client.acquire`, without `stop`.
        """
        job = self._core.acquire(want(resource, wait, options, request_id))
        return await take(job)

    async def try_acquire(
        self, resource: str, *, request_id: str | None = None, **options: Unpack[LockOptions]
    ) -> AsyncHeldLock | None:
        """Takes a lock if it can be granted without a wait, and otherwise returns `None`.

        Arguments and errors are those of `acquire`.
        """
        job = self._core.acquire(want(resource, Wait.TRY, options, request_id))
        with unless_taken():
            return await take(job)
        return None

    def lock_all(
        self,
        resources: Iterable[str],
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncLockBlock[AsyncHeldLock]:
        """Holds the lock of `acquire_all` during an `async with` block, as `lock` does."""
        refuse_bare_decorator(resources)
        return AsyncLockBlock(
            resources,
            lambda names: self.acquire_all(names, wait=wait, request_id=request_id, **options),
        )

    async def acquire_all(
        self,
        resources: Iterable[str],
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncHeldLock:
        """Waits for one exclusive lock on 1 to 16 different resources, which are granted at once.

        See `Client.acquire_all`, also for how to avoid a deadlock.
        """
        return await take(self._core.acquire(want_all(resources, wait, options, request_id)))

    async def try_acquire_all(
        self,
        resources: Iterable[str],
        *,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncHeldLock | None:
        """Takes the lock of `acquire_all` if each resource is free, or else returns `None`."""
        job = self._core.acquire(want_all(resources, Wait.TRY, options, request_id))
        with unless_taken():
            return await take(job)
        return None

    def lock_any(
        self,
        resources: Iterable[str],
        count: int = 1,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncLockBlock[AsyncHeldLock]:
        """Holds the lock of `acquire_any` during an `async with` block, as `lock` does."""
        refuse_bare_decorator(resources)
        return AsyncLockBlock(
            resources,
            lambda names: self.acquire_any(
                names, count, wait=wait, request_id=request_id, **options
            ),
        )

    async def acquire_any(
        self,
        resources: Iterable[str],
        count: int = 1,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncHeldLock:
        """Waits for any `count` of 1 to 256 different resources, which are a pool.

        The lock's `resources` say which it has got, and `resource` is the first of them. Requests
        are served in order of arrival, and a closed member is passed over.

        Arguments and errors are those of `acquire`. The names must fit a request of 64 KiB.
        """
        wanted = want_any(resources, count, wait, options, request_id)
        return await take(self._core.acquire(wanted))

    async def try_acquire_any(
        self,
        resources: Iterable[str],
        count: int = 1,
        *,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> AsyncHeldLock | None:
        """Takes the lock of `acquire_any` if enough members are free, or else returns `None`."""
        job = self._core.acquire(want_any(resources, count, Wait.TRY, options, request_id))
        with unless_taken():
            return await take(job)
        return None

    async def adopt(self, transferred: Transferred) -> AsyncHeldLock:
        """Takes over a lease that `AsyncHeldLock.transfer` returned. See `Client.adopt`."""
        return await take(self._core.adopt(transferred))

    async def status(self, resource: str) -> Status:
        """Returns the holder of a resource, and the length of its queue. See `Client.status`."""
        return await self._core.status(resource).wait_async()

    async def list(self, prefix: str = "") -> Listing:
        """Returns the resources in use whose names begin with `prefix`. See `Client.list`."""
        read = reads.listing(prefix)
        await self.connect()
        with closing(self._core.read(read)) as feed:
            return await feed.next_async()

    async def watch(self, prefix: str = "", *, after: int | str | None = None) -> AsyncWatch:
        """Follows events, and misses none once this call has returned. See `Client.watch`."""
        read = reads.events(prefix, after)
        await self.connect()
        return await establish_async(self._core, self._core.read(read))

    def election(self, resource: str, **options: Unpack[LockOptions]) -> AsyncElection:
        """Returns the election whose leader is the holder of `resource`. It sends nothing yet."""
        return AsyncElection(self._core, want_to_lead(resource, options))

    async def close(self) -> None:
        """Ends waiting calls with `Closed`, and waits up to 10 s for releases and cancellations.

        The release of a successful job is waited for until its lease ends. Watches end. Held locks
        stay held and renewed. The connections end with the last of them.
        """
        if job := self._core.close():
            await job.wait_async()

    async def __aenter__(self) -> Self:
        try:
            return await self.connect()
        except BaseException:
            await self.close()
            raise

    async def __aexit__(self, *_: object) -> None:
        await self.close()
