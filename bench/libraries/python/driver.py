"""Counts the cycles of a Python library: driver.py LIBRARY ENDPOINTS CALLERS:MILLISECONDS..."""

import asyncio
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import etcd3
import kunci_client
import redis
import redis.asyncio

TTL_SECONDS = 30
# redis-py needs a connection for each caller, and its default limit refuses 512.
CONNECTIONS_MAX = 10_000


def host_and_port(endpoint):
    host, port = endpoint.split(":")
    return {"host": host, "port": int(port)}


def on_kunci(endpoints):
    client = kunci_client.Client(endpoints).connect()
    return lambda resource: client.acquire(resource, ttl=TTL_SECONDS).release()


def on_kunci_asyncio(endpoints):
    client = kunci_client.AsyncClient(endpoints)

    async def cycle(resource):
        lock = await client.acquire(resource, ttl=TTL_SECONDS)
        await lock.release()

    return cycle


def on_redis(endpoint):
    client = redis.Redis(**host_and_port(endpoint), max_connections=CONNECTIONS_MAX)

    def cycle(resource):
        with client.lock(resource, timeout=TTL_SECONDS):
            pass

    return cycle


def on_redis_asyncio(endpoint):
    client = redis.asyncio.Redis(**host_and_port(endpoint), max_connections=CONNECTIONS_MAX)

    async def cycle(resource):
        async with client.lock(resource, timeout=TTL_SECONDS):
            pass

    return cycle


def on_etcd3(endpoint):
    client = etcd3.client(**host_and_port(endpoint))

    def cycle(resource):
        # Its `with` would ignore both results.
        lock = client.lock(resource, ttl=TTL_SECONDS)
        if not (lock.acquire() and lock.release()):
            raise RuntimeError(f"etcd refused the acquire or the release of {resource}")

    return cycle


def count_on_threads(cycle, resources, end):
    def caller(resource):
        cycles = 0
        while time.monotonic() < end:
            cycle(resource)
            cycles += 1
        return cycles

    with ThreadPoolExecutor(len(resources)) as threads:
        return sum(threads.map(caller, resources))


async def count_on_tasks(cycle, resources, end):
    async def caller(resource):
        cycles = 0
        while time.monotonic() < end:
            await cycle(resource)
            cycles += 1
        return cycles

    return sum(await asyncio.gather(*map(caller, resources)))


LIBRARIES = {
    "kunci": on_kunci,
    "kunci-asyncio": on_kunci_asyncio,
    "redis": on_redis,
    "redis-asyncio": on_redis_asyncio,
    "etcd3": on_etcd3,
}


def main(library, endpoints, *phases):
    cycle = LIBRARIES[library](endpoints)
    with asyncio.Runner() as runner:
        for phase in phases:
            callers, milliseconds = map(int, phase.split(":"))
            resources = [f"bench/{caller}" for caller in range(callers)]
            start, used = time.monotonic(), time.process_time()
            end = start + milliseconds / 1000
            if library.endswith("-asyncio"):
                cycles = runner.run(count_on_tasks(cycle, resources, end))
            else:
                cycles = count_on_threads(cycle, resources, end)
            print(cycles, time.monotonic() - start, time.process_time() - used)


if __name__ == "__main__":
    main(*sys.argv[1:])
