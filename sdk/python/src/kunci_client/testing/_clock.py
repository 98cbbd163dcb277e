"""The clock of a test server's clients."""

from .._clock import system_clock


class MovableClock:
    """The system's clock, moved ahead or stopped. One thread moves it, and any thread reads it."""

    def __init__(self) -> None:
        self._system = system_clock()
        # How far it is ahead, and the system's time at which it stopped. They change together.
        self._setting: tuple[int, int | None] = (0, None)

    def now(self) -> int:
        ahead, frozen_at = self._setting
        return ahead + (self._system() if frozen_at is None else frozen_at)

    def advance(self, by: int) -> None:
        ahead, frozen_at = self._setting
        self._setting = (ahead + by, frozen_at)

    def freeze(self) -> None:
        ahead, frozen_at = self._setting
        if frozen_at is None:
            self._setting = (ahead, self._system())

    def unfreeze(self) -> None:
        ahead, frozen_at = self._setting
        if frozen_at is not None:
            self._setting = (ahead - (self._system() - frozen_at), None)
