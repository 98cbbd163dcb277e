"""What both clients share: their settings, their engine in this process, and their jobs."""

import sys
from functools import partial

from ._engine import reactor
from ._engine.acquire import acquire, adopt, campaign
from ._engine.engine import Engine
from ._engine.job import CloseJob, Job, RequestJob
from ._engine.lease import Lease
from ._engine.status import status
from ._errors import Closed
from ._names import check_resource
from ._options import Settings, Wait, Wanted, want_all
from ._status import Status
from ._transferred import Transferred, check_transferred


class Core:
    """Any thread may use this. The engine doesn't refer to it, so a dropped client is closed."""

    engine: Engine | None = None

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._is_closed = False

    def __str__(self) -> str:
        return ",".join(self._settings.addresses) + (" closed" if self._is_closed else "")

    def __del__(self) -> None:
        if self.engine is not None:
            self.engine.reactor.post(self.engine.close)

    def connect(self) -> Job[None]:
        return RequestJob(self._open_engine(), lambda engine: engine.links.connect())

    def acquire(self, wanted: Wanted) -> Job[Lease]:
        engine = self._open_engine()
        return RequestJob(engine, partial(acquire, wanted), engine.discard)

    def campaign(self, wanted: Wanted) -> Job[Lease]:
        engine = self._open_engine()
        return RequestJob(engine, partial(campaign, wanted), engine.discard)

    def adopt(self, transferred: Transferred) -> Job[Lease]:
        check_transferred(transferred)
        wanted = want_all(transferred.resources, Wait.TRY, {"ttl": transferred.ttl})
        engine = self._open_engine()
        return RequestJob(engine, partial(adopt, wanted, transferred), engine.discard)

    def status(self, resource: str) -> Job[Status]:
        return RequestJob(self._open_engine(), partial(status, check_resource(resource)))

    def close(self) -> Job[None] | None:
        self._is_closed = True
        return None if self.engine is None else CloseJob(self.engine)

    def _open_engine(self) -> Engine:
        """Returns the engine. The first use in each process makes one."""
        if self._is_closed or sys.is_finalizing():
            raise Closed
        if self.engine is None or self.engine.reactor.is_inherited():
            with reactor.running().held():
                if self.engine is None or self.engine.reactor.is_inherited():
                    self.engine = Engine(self._settings)
            # Another thread may have closed the client while there was no engine to tell.
            if self._is_closed:
                self.engine.reactor.post(self.engine.close)
        return self.engine
