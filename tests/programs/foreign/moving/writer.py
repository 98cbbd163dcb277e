"""Writes its name to a store under a redis-py lock: `writer.py LOCK_PORT STORE_PORT RESOURCE NAME [fenced] [pauses]`.

With `pauses` it stops itself between its last look at the lock and its write, as a long garbage collection would.
"""

import os
import signal
import sys

from redis import Redis, ResponseError

lock_port, store_port, resource, name, *options = sys.argv[1:]
locks, store = Redis("127.0.0.1", int(lock_port)), Redis("127.0.0.1", int(store_port))

lock = locks.lock(resource, timeout=2, blocking_timeout=30)
assert lock.acquire()
if "fenced" in options:
    token = locks.execute_command("KUNCI.TOKEN", resource, lock.local.token)
assert lock.owned()

if "pauses" in options:
    os.kill(os.getpid(), signal.SIGSTOP)

try:
    if "fenced" in options:
        store.fcall("kunci_set", 2, f"kunci:fence:{{{resource}}}", resource, token, name)
    else:
        store.set(resource, name)
    print("written")
except ResponseError as error:
    print(str(error).split()[0])
