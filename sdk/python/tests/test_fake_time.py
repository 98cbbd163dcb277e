"""A test's fake time stops none of the library's timers, whenever it begins."""

import subprocess
import sys

import pytest

from kunci_client.testing import TestServer
from support import LONG

FAKES = {
    "freezegun": "import freezegun; fake = freezegun.freeze_time('2001-01-01')",
    "time-machine": "import time_machine; fake = time_machine.travel(0, tick=False)",
    "mock": "from unittest import mock; fake = mock.patch('time.monotonic', lambda: 0.0)",
}
STEPS = [
    "import asyncio, sys, time; from kunci_client import AsyncClient, Client",
    "client, other = Client(sys.argv[1]), AsyncClient(sys.argv[1])",
    "lock = client.acquire('r', ttl=3_600, renew_every=0.02)",
    """
def until_renewed(lock):
    before = lock.remaining
    while (now := lock.remaining) <= before:
        before = now
        time.sleep(0.001)

async def main():
    async with other.lock('q', ttl=3_600, renew_every=0.02) as held:
        until_renewed(held)

for _ in range(3):
    until_renewed(lock)
assert not lock.lost.wait(0.01)
with client.watch('unused') as watch:
    assert watch.next(timeout=0.01) is None
asyncio.run(main())
fake.stop()
until_renewed(lock)
lock.release()
assert client.list().locks == {}
""",
]


@pytest.mark.parametrize("step", range(4), ids=["import", "client", "acquire", "renewal"])
@pytest.mark.parametrize("fake", FAKES)
def test_locks_work_under_a_fake_time_that_begins_before_any_step(
    kunci: TestServer, fake: str, step: int
) -> None:
    program = "\n".join([FAKES[fake], *STEPS[:step], "fake.start()", *STEPS[step:]])
    subprocess.run([sys.executable, "-c", program, kunci.endpoint], check=True, timeout=LONG)
