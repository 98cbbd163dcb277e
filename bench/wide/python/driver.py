"""Puts load on a server through the Python libraries. ../loads.py describes its orders."""

import asyncio
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import cache

import kunci_client
import redis
import redis.asyncio

TTL_SECONDS, HELD_TTL_SECONDS = 30, 10
REDIS = f"redis://{os.environ['KUNCI_ENDPOINTS']}"
CLIENTS = {
    "kunci": lambda: kunci_client.Client().connect(),
    "kunci:asyncio": kunci_client.AsyncClient,
    "redis": lambda: redis.Redis.from_url(REDIS),
    "redis:asyncio": lambda: redis.asyncio.Redis.from_url(REDIS),
}
# The threads stay from one order to the next.
THREADS = ThreadPoolExecutor(1024)


@cache
def client(work):
    return CLIENTS[work]()


def lock(work, name):
    return client(work).lock(name, **{"ttl" if work.startswith("kunci") else "timeout": TTL_SECONDS})


def count_on_thread(work, name, end):
    cycles = 0
    while time.monotonic() < end:
        with lock(work, name):
            cycles += 1
    return cycles


async def count_on_task(work, name, end):
    cycles = 0
    while time.monotonic() < end:
        async with lock(work, name):
            cycles += 1
    return cycles


async def run(work, callers, names, milliseconds):
    # Two threads must not both make the client.
    client(work)
    end, loop = time.monotonic() + milliseconds / 1000, asyncio.get_running_loop()
    count = count_on_task if work.endswith(":asyncio") else lambda *call: loop.run_in_executor(THREADS, count_on_thread, *call)
    return sum(await asyncio.gather(*(count(work, f"bench/python-{caller % names}", end) for caller in range(callers))))


async def hold(work, count, held):
    for number in range(count):
        taken = client(work).acquire(f"held/{number}", ttl=HELD_TTL_SECONDS)
        held.append(await taken if work.endswith(":asyncio") else taken)
    return count


async def main():
    held = []
    # The event loop runs between two orders, and renews the locks of asyncio.
    while order := await asyncio.to_thread(sys.stdin.readline):
        verb, work, *words = order.split()
        numbers = map(int, words)
        print(await (hold(work, *numbers, held) if verb == "hold" else run(work, *numbers)), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
