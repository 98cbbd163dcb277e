"""Decides whether a candidate campaigns again after the body of an election has ended."""

import traceback
from types import TracebackType

from ._held import Holding
from ._log import alert


class Leadership:
    """A context manager around the body, inside the block of its lock."""

    def __init__(self, lock: Holding) -> None:
        self._lock = lock
        # The lock was lost when the body ended, or its last check had failed.
        self.is_cut_short = False
        # The body has raised an error that ends the election.
        self.has_failed = False

    def __enter__(self) -> None:
        pass

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> bool | None:
        lock = self._lock
        self.is_cut_short = lock._has_failed_check or lock._lease.loss() is not None
        if not isinstance(error, Exception):
            return False
        if self.is_cut_short:
            message = "the leader of %r failed with its lock in doubt, and campaigns again: %s"
            alert(message, lock.resource, "".join(traceback.format_exception(error)).rstrip())
        self.has_failed = not self.is_cut_short
        return self.is_cut_short
