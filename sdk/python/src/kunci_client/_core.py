"""What both clients share: their settings, their engine in this process, and their jobs."""

import sys
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, TypeVar

from ._engine import reactor
from ._engine.acquire import acquire, adopt, campaign
from ._engine.engine import Engine
from ._engine.job import AcquireJob, Claim, CloseJob, Job, RequestJob
from ._engine.lease import Lease
from ._engine.reporter import Reporter, hooks_courier
from ._engine.status import status
from ._errors import SHORTAGES, Closed, exhausted
from ._http.feed import Feed
from ._http.nodes import Nodes
from ._http.reads import Read
from ._names import POOL_MAX, check_resource
from ._options import Settings, Wait, Wanted, want_all
from ._reserve import fill_reserve
from ._status import Status
from ._transferred import Transferred, check_transferred
from ._work import after_finished_work, end_finished_work

T = TypeVar("T")


class Core:
    """Any thread may use this. The engine doesn't refer to it, so a dropped client is closed."""

    engine: Engine | None = None

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._is_closed = False
        self._feeds: set[Feed[Any]] = set()

    def __str__(self) -> str:
        return ",".join(self._settings.addresses) + (" closed" if self._is_closed else "")

    def __del__(self) -> None:
        if self.engine is not None:
            self.engine.reactor.post(self.engine.close)

    def connect(self) -> Job[None]:
        return RequestJob(self._open_engine(), lambda engine: engine.cells.connect())

    def acquire(self, wanted: Wanted) -> AcquireJob:
        return self._lease_job(wanted, partial(acquire, wanted))

    def campaign(self, wanted: Wanted) -> AcquireJob:
        return self._lease_job(wanted, partial(campaign, wanted))

    def adopt(self, transferred: Transferred) -> AcquireJob:
        check_transferred(transferred)
        wanted = want_all(transferred.resources, Wait.TRY, {"ttl": transferred.ttl}, most=POOL_MAX)
        return self._lease_job(wanted, partial(adopt, wanted, transferred))

    def status(self, resource: str) -> Job[Status]:
        engine, request = self._open_engine(), partial(status, check_resource(resource))
        return RequestJob(engine, after_finished_work({resource}, request))

    def read(self, read: Read[T]) -> Feed[T]:
        """Starts a read over HTTP. The caller closes the feed."""
        nodes = partial(Nodes, self._settings, self._open_engine().cells.connected.links.view)
        feed = Feed(lambda stop: read(nodes(stop)), self._feeds)
        # Another thread may have closed the client meanwhile.
        if self._is_closed:
            feed.close()
        return feed

    def close(self) -> Job[None] | None:
        self._is_closed = True
        end_finished_work()
        for feed in self._feeds.copy():
            feed.close()
        return None if self.engine is None else CloseJob(self.engine)

    def _lease_job(
        self, wanted: Wanted, request: Callable[[Engine], Coroutine[Any, Any, Lease]]
    ) -> AcquireJob:
        engine, hooks = self._open_engine(), self._settings.hooks
        try:
            fill_reserve()
            if hooks:
                engine.reactor.employ(hooks_courier)
        except SHORTAGES as error:
            raise exhausted(error) from error
        reporter = Reporter(hooks, wanted.resource, engine) if hooks else None
        may_wait = wanted.wait is not Wait.TRY and wanted.mode == "exclusive"
        request = after_finished_work({wanted.resource, *wanted.also}, request, may_wait=may_wait)
        return AcquireJob(engine, request, reporter, Claim(self._settings.addresses, wanted))

    def _open_engine(self) -> Engine:
        """Returns the engine. The first use in each process, or after a failure, makes one."""
        if self._is_closed or sys.is_finalizing():
            raise Closed
        if self.engine is None or not self.engine.reactor.check():
            with reactor.running().held():
                if self.engine is None or not self.engine.reactor.check():
                    self.engine = Engine(self._settings)
            # Another thread may have closed the client while there was no engine to tell.
            if self._is_closed:
                self.engine.reactor.post(self.engine.close)
        return self.engine
