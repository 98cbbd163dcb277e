"""What the clients of all protocols have in common."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol, runtime_checkable

TTL = 2
TIMEOUT = 3
CA_FILE = os.environ["KUNCI_CA_FILE"]
ACCESS_TOKEN = Path(os.environ["KUNCI_ACCESS_TOKEN_FILE"]).read_text().strip()


@dataclass(frozen=True)
class Server:
    """A node, or the old server before an import. That has neither TLS nor passwords."""

    host: str
    port: int
    is_kunci: bool


@dataclass(frozen=True)
class Grant:
    name: str
    token: int
    proof: str


class Connection(Protocol):
    """A connection to one server. It repeats no write, and isn't used again after an error."""

    def acquire(self, name: str) -> Grant | None:
        """Takes a lock for TTL seconds, unless it is busy."""

    def renew(self, grant: Grant) -> bool:
        """Returns whether the lock lasts for TTL seconds from the beginning of this call."""

    def release(self, grant: Grant) -> None: ...

    def read(self, name: str) -> int:
        """Returns a counter's value. Over HTTP, it returns the token of a lock's holder, or 0."""

    def close(self) -> None: ...


@runtime_checkable
class Counting(Protocol):
    def add(self, name: str) -> int:
        """Adds 1 to a counter, and returns the new value."""
