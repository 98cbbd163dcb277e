"""The members that the classes for threads and asyncio share. Subclasses add those that wait."""

from collections.abc import Iterable
from typing import Generic, TypeVar, Unpack

from ._core import Core
from ._held import BaseFlag, Holding
from ._options import ClientOptions, Settings, Wanted
from ._state import State

AnyFlag = TypeVar("AnyFlag", bound=BaseFlag)


class _BaseClient:
    def __init__(
        self, endpoints: str | Iterable[str] | None = None, **options: Unpack[ClientOptions]
    ) -> None:
        """Checks the options. Neither a thread nor a connection exists before the first use.

        Args:
            endpoints: The nodes, each as `host:port`, in a list or with commas between them. One is
                enough to find the leader; with several, the client keeps working when a node fails.
                Without them, the environment configures the client.
            **options: See `ClientOptions`.

        Raises:
            Invalid: An address, an option or a file can't be used.
        """
        self._core = Core(Settings(endpoints, options))

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self._core}>"


class _BaseElection:
    def __init__(self, core: Core, wanted: Wanted) -> None:
        self._core, self._wanted = core, wanted


class _BaseLock(Holding, Generic[AnyFlag]):
    _flag: type[AnyFlag]

    @property
    def held(self) -> AnyFlag:
        """Set while new work may start. Its `wait` pauses while the lock is uncertain."""
        return self._flag(self, lambda state: state is State.HELD)

    @property
    def uncertain(self) -> AnyFlag:
        """Set while renewals are failing."""
        return self._flag(self, lambda state: state is State.UNCERTAIN)

    @property
    def lost(self) -> AnyFlag:
        """Set once the lock is lost or released. No server has to answer for that."""
        return self._flag(self, lambda state: state is State.LOST)

    @property
    def final(self) -> AnyFlag:
        """Set while `is_final` is true."""
        return self._flag(self, lambda _: self.is_final)
