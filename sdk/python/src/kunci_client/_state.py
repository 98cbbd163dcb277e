"""The states of a lock, and the reasons for a loss."""

from dataclasses import dataclass
from enum import StrEnum


class State(StrEnum):
    """Whether a lock is held."""

    HELD = "held"
    """No other client can have been granted a conflicting lock."""
    UNCERTAIN = "uncertain"
    """The lock is still held, but renewals are failing. Start no new work."""
    LOST = "lost"
    """The lock isn't held any more, and never will be. Another client may hold the resource."""


class Loss(StrEnum):
    """Why a lock isn't held any more."""

    DEADLINE = "deadline"
    """No renewal was answered before the client's own deadline. Or renewals have ended, because
    the library's thread died or the lock was left to expire."""
    HOLD_LIMIT = "hold_limit"
    """The policy's maximum hold time is reached."""
    EXPIRED = "expired"
    """The server says that the lease's time ran out."""
    FORCED = "forced"
    """An operator ended the lease."""
    ABANDONED = "abandoned"
    """The server ended the lease, because its grant reached no client in time."""
    RELEASED = "released"
    """The lock was released, by its holder or by a program that has its lease id."""
    TRANSFERRED = "transferred"
    """The lock was transferred, by its holder or by a program that has its lease id."""
    UNKNOWN = "unknown"
    """The server doesn't know the lease: it ended long ago, or belongs to another cluster."""
    FORKED = "forked"
    """This process is a forked child, and the lock belongs to its parent."""
    FENCED = "fenced"
    """A database has admitted a newer token. Only the errors of `fence` have this reason."""


# After these losses the server may still count the lease as current.
OWN_LOSSES = frozenset({Loss.DEADLINE, Loss.HOLD_LIMIT})

# After these losses others may wait for a release. A keep reveals a forced lease only as unknown.
AWAITS_RELEASE = OWN_LOSSES | {Loss.FORCED, Loss.UNKNOWN}

EXPLANATIONS = {
    Loss.DEADLINE: "no renewal was answered before its deadline",
    Loss.HOLD_LIMIT: "the policy's limit on holding it is reached",
    Loss.EXPIRED: "it has expired",
    Loss.FORCED: "an operator ended it",
    Loss.ABANDONED: "its grant reached no client in time",
    Loss.RELEASED: "it was released",
    Loss.TRANSFERRED: "it was transferred",
    Loss.UNKNOWN: "the server doesn't know it",
    Loss.FORKED: "it belongs to the parent of this forked process",
    Loss.FENCED: "the fence has admitted a newer token",
}


@dataclass(slots=True)
class Facts:
    """What the state of a lease is computed from. Nothing changes it, so any thread may read it."""

    deadline: int
    # When the lease becomes uncertain by time alone; `None` while it is final.
    doubt_at: int | None
    is_final: bool
    is_failing: bool = False
    loss: Loss | None = None
    # The deadline is a hold limit that a renewal may still raise.
    is_at_limit: bool = False

    def lost(self, loss: Loss) -> "Facts":
        return Facts(
            self.deadline, self.doubt_at, self.is_final, self.is_failing, loss, self.is_at_limit
        )

    def loss_at(self, now: int) -> Loss | None:
        if self.loss is None and now >= self.deadline:
            return Loss.HOLD_LIMIT if self.is_final or self.is_at_limit else Loss.DEADLINE
        return self.loss

    def state_at(self, now: int) -> State:
        if self.loss_at(now):
            return State.LOST
        if self.is_failing or (self.doubt_at is not None and now >= self.doubt_at):
            return State.UNCERTAIN
        return State.HELD

    def remaining_at(self, now: int) -> int:
        return 0 if self.loss_at(now) else self.deadline - now
