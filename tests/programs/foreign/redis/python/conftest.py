"""The fixtures that the tests of all Python libraries share."""

import asyncio
import threading
import uuid

import pytest

pytest.register_assert_rewrite("checks")


@pytest.fixture
def key():
    return f"foreign:{uuid.uuid4()}"


@pytest.fixture
def majority_key():
    """A key on which each of three addresses has a vote."""
    return f"redlock:{uuid.uuid4()}"


@pytest.fixture
def run():
    """Runs a coroutine on an event loop that goes on between the calls, as a library's renewals need."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    yield lambda coroutine: asyncio.run_coroutine_threadsafe(coroutine, loop).result(30)
    loop.call_soon_threadsafe(loop.stop)
