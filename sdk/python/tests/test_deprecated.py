"""Names of earlier releases."""

import pytest

from kunci_client import Client, Unavailable
from test_broken_servers import server


def test_patience_is_the_retry_timeout_unless_both_are_given() -> None:
    with server(A="E A r code=no_leader applied=no TAG\n") as address:
        with Client(address, patience=0) as old, pytest.raises(Unavailable, match="within 0 s"):
            old.acquire("r")
        both = Client(address, patience=1, retry_timeout=0)
        with both, pytest.raises(Unavailable, match="within 0 s"):
            both.acquire("r")
