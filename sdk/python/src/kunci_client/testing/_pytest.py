"""The pytest plugin. pytest finds it by the package's entry point; nothing else imports it."""

from collections.abc import Iterator

import pytest

from ._server import TestServer


@pytest.fixture
def kunci() -> Iterator[TestServer]:
    """A `kunci_client.testing.TestServer` for this test alone."""
    with TestServer() as server:
        yield server
