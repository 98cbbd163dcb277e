"""What the table is made of. README.md lists the variables, such as `<own>`, that a request may contain."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Literal, TypeAlias

Wire: TypeAlias = Literal["http", "native", "redis", "etcd", "gateway", "zookeeper", "word"]
Data: TypeAlias = "str | bytes | int | Sequence[Data] | Mapping[str, Data] | None"

NAME_BYTES = 256
RANGE_NAMES = 16_384
VALUE = "v" * (16 << 10)
KIB = "v" * 1024
# Connections share this many copies of state that is too large for each to have its own.
LANES = 8


@dataclass(frozen=True, eq=False)
class Step:
    """One request or pipeline, and its answers."""

    wire: Wire
    calls: tuple[str, ...]
    # `None` sends nothing, and reads on.
    request: Data
    # A pattern for the beginning of each answer. Its named groups become variables.
    expect: str
    # The fewest bytes of an answer.
    size: int = 0
    # `None` is one for each line of the request.
    answers: int | None = 1
    # How often the request is sent in one write.
    depth: int = 1
    # A pattern for answers that are no failure, but don't show that the call did its work.
    also: str = "(?!)"
    # A format for the groups of each answer. Together the results become the variable `<collected>`.
    collect: str = ""
    # The response doesn't end, so each `size` bytes of it are an answer.
    is_endless: bool = False

    def pipelined(self, depth: int) -> "Step":
        return replace(self, depth=depth)

    def or_else(self, pattern: str) -> "Step":
        return replace(self, also=pattern)

    def notifications(self, expect: str, size: int = 0) -> "Step":
        """Reads what the watches of this step report."""
        return replace(self, request=None, expect=expect, size=size, answers=1, depth=1)


@dataclass(frozen=True, eq=False)
class Filling:
    """State that is made before the first row that needs it."""

    steps: Sequence[Step]
    times: int = 1
    connections: int = 1
    # Rows use it up, so it is made again for each.
    is_used_up: bool = False


class Row:
    """Steps that each connection repeats after its `setup`, while one more connection repeats those `beside`."""

    def __init__(
        self,
        *steps: Step,
        note: str = "",
        needs: Sequence[Filling] = (),
        setup: Sequence[Step] = (),
        beside: Sequence[Step] = (),
        costly: bool = False,
    ) -> None:
        self.steps, self.needs, self.setup, self.beside, self.costly = steps, needs, setup, beside, costly
        self.wire = steps[0].wire
        self.calls = list(dict.fromkeys(call for step in steps for call in step.calls))
        self.name = f"{self.wire} {', '.join(self.calls)}" + (f": {note}" if note else "")


def longest(prefix: str, length: int = NAME_BYTES) -> str:
    return prefix.ljust(length, "a")


def names(prefix: str, count: int, length: int = NAME_BYTES) -> list[str]:
    """Longest names that differ only at their end, which makes them costly to compare."""
    return [f"{longest(prefix, length - 4)}{number:04x}" for number in range(count)]
