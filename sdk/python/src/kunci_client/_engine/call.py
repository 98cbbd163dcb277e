"""One request on one link, and the reasons why it may get no answer."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING

from .. import _wire as wire

if TYPE_CHECKING:
    from .link import Link


class Fate(Enum):
    """What is known about a request without an answer."""

    NOT_SENT = auto()
    # It may have been applied, and no answer will come.
    BROKEN = auto()
    # It may have been applied, and its answer may still come.
    LATE = auto()


@dataclass(slots=True)
class NoAnswer:
    fate: Fate
    why: str
    # Another node was announced as the leader, so the request goes there at once.
    is_overtaken: bool = False
    # The call has run out of time on a connection that still works.
    is_node_up: bool = False


@dataclass(slots=True, eq=False, repr=False)
class Call:
    request: wire.Request
    link: "Link"
    # The tag is unique within the link.
    tag: int
    # The time before the request was sent, on the clock of leases.
    sent_at: int
    listener: Callable[["Call", wire.Outcome | NoAnswer], None]
    # A listener that many calls share tells them apart by this.
    key: int = 0

    def tell(self, result: wire.Outcome | NoAnswer) -> None:
        self.listener(self, result)
