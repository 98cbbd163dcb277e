"""The client for threads."""

import threading
from collections.abc import Iterable
from contextlib import closing
from typing import Self, Unpack

from .._bases import _BaseClient
from .._blocks import LockBlock, refuse_bare_decorator
from .._engine.refusals import unless_taken
from .._http import reads
from .._options import Duration, LockOptions, Wait, want, want_all, want_any, want_to_lead
from .._status import Listing, Status
from .._transferred import Transferred
from .._watch import Watch, establish
from .election import Election
from .held import HeldLock, take


class Client(_BaseClient):
    """A client of one cluster. Any number of threads may share it, and it survives a fork.

    As a context manager it connects at the beginning and closes at the end.
    """

    def connect(self) -> Self:
        """Waits until a node has answered, and returns the client. Other calls don't need this.

        Raises:
            Unreachable: No address answers.
        """
        self._core.connect().wait()
        return self

    def lock(
        self,
        resource: str,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> LockBlock[HeldLock]:
        """Holds a lock during a `with` block. The arguments are those of `acquire`.

        Python can't stop a thread, so the block has to call `HeldLock.check` or watch
        `HeldLock.lost`. Its end releases the lock. The block's own error takes precedence, and a
        release that no server confirms is only logged. Inside a transaction of Django, the lock
        stays held until that has ended.

        As a decorator it holds the lock during each call. It refuses an `async def` and a
        generator with `TypeError`, because their bodies run after the call. If the function returns
        an unfinished future, the lock is held until that is done. A decorator fills a name such as
        `orders/{order.id}` from each call's arguments, so write `{{` and `}}` for literal braces.

        Raises:
            LockLost: The lock was lost before the block ended.
            KunciError: The lock wasn't acquired, and the block didn't run.
        """
        refuse_bare_decorator(resource)
        return LockBlock(
            resource,
            lambda name: self.acquire(name, wait=wait, request_id=request_id, stop=stop, **options),
        )

    def acquire(
        self,
        resource: str,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> HeldLock:
        """Waits for a lock, in the order of arrival. Locks aren't reentrant.

        After an error or a `KeyboardInterrupt`, the client cancels the request in the background,
        and releases the lock if it was already granted.

        Args:
            resource: 1 to 256 bytes of UTF-8 in NFC, without control characters, and without
                white space at its ends.
            wait: The longest wait, at least 1 ms. `None` sets no limit. Once the request may be in
                the queue, the wait outlasts every outage.
            request_id: 1 to 128 bytes. With the same id and owner, a restarted program gets the
                same grant. So if this call fails after the grant, the lock isn't released: a
                repeated request gets it, or it expires. Never use one id for two acquires, and keep
                it as secret as a lease id. With it, a request that the server has dropped raises
                `Cancelled`. By default each acquire has 128 fresh random bits.
            stop: An event with which another thread ends the wait. It is read every 50 ms.
            **options: See `LockOptions`.

        Raises:
            TimedOut: The wait is over.
            Cancelled: `stop` is set.
            KunciError: An argument is invalid, a server refused, or all were unavailable.
        """
        job = self._core.acquire(want(resource, wait, options, request_id))
        return take(job, stop)

    def try_acquire(
        self, resource: str, *, request_id: str | None = None, **options: Unpack[LockOptions]
    ) -> HeldLock | None:
        """Takes a lock if it can be granted without a wait, and otherwise returns `None`.

        Arguments and errors are those of `acquire`.
        """
        job = self._core.acquire(want(resource, Wait.TRY, options, request_id))
        with unless_taken():
            return take(job)
        return None

    def lock_all(
        self,
        resources: Iterable[str],
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> LockBlock[HeldLock]:
        """Holds the lock of `acquire_all` during a `with` block, as `lock` does."""
        refuse_bare_decorator(resources)
        return LockBlock(
            resources,
            lambda names: self.acquire_all(
                names, wait=wait, request_id=request_id, stop=stop, **options
            ),
        )

    def acquire_all(
        self,
        resources: Iterable[str],
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> HeldLock:
        """Waits for one exclusive lock on 1 to 16 different resources, which are granted at once.

        The request has the same position relative to other requests in all their queues, so two
        such requests never wait for each other. It blocks the queues where it is first, so it can
        deadlock with a program that holds one lock and then waits for another. Such a program must
        ask for all its locks at once too.

        Arguments and errors are those of `acquire`. The names must fit a request of 4,096 bytes.
        """
        return take(self._core.acquire(want_all(resources, wait, options, request_id)), stop)

    def try_acquire_all(
        self,
        resources: Iterable[str],
        *,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> HeldLock | None:
        """Takes the lock of `acquire_all` if each resource is free, or else returns `None`."""
        job = self._core.acquire(want_all(resources, Wait.TRY, options, request_id))
        with unless_taken():
            return take(job)
        return None

    def lock_any(
        self,
        resources: Iterable[str],
        count: int = 1,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> LockBlock[HeldLock]:
        """Holds the lock of `acquire_any` during a `with` block, as `lock` does."""
        refuse_bare_decorator(resources)
        return LockBlock(
            resources,
            lambda names: self.acquire_any(
                names, count, wait=wait, request_id=request_id, stop=stop, **options
            ),
        )

    def acquire_any(
        self,
        resources: Iterable[str],
        count: int = 1,
        *,
        wait: Duration | None = None,
        request_id: str | None = None,
        stop: threading.Event | None = None,
        **options: Unpack[LockOptions],
    ) -> HeldLock:
        """Waits for any `count` of 1 to 256 different resources, which are a pool.

        The lock's `resources` say which it has got, and `resource` is the first of them. Requests
        are served in order of arrival, and a closed member is passed over.

        Arguments and errors are those of `acquire`. The names must fit a request of 64 KiB.
        """
        wanted = want_any(resources, count, wait, options, request_id)
        return take(self._core.acquire(wanted), stop)

    def try_acquire_any(
        self,
        resources: Iterable[str],
        count: int = 1,
        *,
        request_id: str | None = None,
        **options: Unpack[LockOptions],
    ) -> HeldLock | None:
        """Takes the lock of `acquire_any` if enough members are free, or else returns `None`."""
        job = self._core.acquire(want_any(resources, count, Wait.TRY, options, request_id))
        with unless_taken():
            return take(job)
        return None

    def adopt(self, transferred: Transferred) -> HeldLock:
        """Renews a lease that `HeldLock.transfer` returned, and then returns its lock.

        Only one client may adopt it. An adoption that fails releases nothing, and may be repeated.

        Raises:
            LeaseEnded: The lease has ended.
            KunciError: The value is malformed, a server refused, or all were unavailable.
        """
        return take(self._core.adopt(transferred))

    def status(self, resource: str) -> Status:
        """Returns the holder of a resource, and the length of its queue.

        Raises:
            KunciError: A server refused, or none answered within 5 s.
        """
        return self._core.status(resource).wait()

    def list(self, prefix: str = "") -> Listing:
        """Returns the resources in use whose names begin with `prefix`. It uses the HTTP API.

        Raises:
            KunciError: A server refused, or none answered within the retry timeout.
        """
        read = reads.listing(prefix)
        self.connect()
        with closing(self._core.read(read)) as feed:
            return feed.next()

    def watch(self, prefix: str = "", *, after: int | str | None = None) -> Watch:
        """Follows events over the HTTP API. The watch misses none once this call has returned.

        Args:
            prefix: Only events of resources whose names begin with this.
            after: A revision, such as `Listing.revision`. Default: the current one. A prefix that
                spans several cells needs a cursor, such as `Listing.cursor`.

        Raises:
            KunciError: A server refused, or none answered within the retry timeout.
        """
        read = reads.events(prefix, after)
        self.connect()
        return establish(self._core, self._core.read(read))

    def election(self, resource: str, **options: Unpack[LockOptions]) -> Election:
        """Returns the election whose leader is the holder of `resource`. It sends nothing yet."""
        return Election(self._core, want_to_lead(resource, options))

    def close(self) -> None:
        """Ends waiting calls with `Closed`, and waits up to 10 s for releases and cancellations.

        The release of a successful job is waited for until its lease ends. Watches end. Held locks
        stay held and renewed. The connections end with the last of them.
        """
        if job := self._core.close():
            job.wait()

    def __enter__(self) -> Self:
        try:
            return self.connect()
        except BaseException:
            self.close()
            raise

    def __exit__(self, *_: object) -> None:
        self.close()
