"""A real kunci server for tests, with a clock that moves and faults on demand.

With pytest, ask for the fixture `kunci`. Otherwise use `with TestServer() as kunci:`.
"""

from ._process import TestServerError
from ._server import JournalEntry, Operation, TestServer

__all__ = ["JournalEntry", "Operation", "TestServer", "TestServerError"]
