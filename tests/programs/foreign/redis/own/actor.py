"""Two redis-py clients that find their node through Sentinel. conftest.py describes the orders."""

import sys

import redis

addresses, master, token = sys.argv[1:]
sentinels = [(host, int(port)) for host, port in (address.split(":") for address in addresses.split(","))]
clients = [redis.Sentinel(sentinels).master_for(master, password=token or None) for _ in range(2)]
locks = {}
for line in sys.stdin:
    client, verb, name = line.split()
    lock = locks.setdefault((client, name), clients[int(client)].lock(name, timeout=300, blocking=False))
    try:
        result = {"try": lock.acquire, "renew": lock.reacquire, "release": lock.release}[verb]()
        print("false" if result is False else "true", flush=True)
    except redis.RedisError as error:
        print(repr(error), flush=True)
