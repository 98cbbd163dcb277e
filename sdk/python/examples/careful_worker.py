"""A worker that starts nothing new while its lock is uncertain, and stops when it is lost.

Run `python careful_worker.py NAME LEDGER STEPS`, with the cluster's addresses in `KUNCI_ENDPOINTS`.
The exit code is 3 when the lock was lost.
"""

import argparse
import sys
from pathlib import Path

from kunci_client import Client, HeldLock, LockLost


def main() -> int:
    """Does the steps under the lock, and returns the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name")
    parser.add_argument("ledger", type=Path)
    parser.add_argument("steps", type=int)
    args = parser.parse_args()
    try:
        with Client(owner=args.name) as client, client.lock("orders/42") as lock:
            print(f"{args.name} works under token {lock.token}", flush=True)
            work(lock, args.ledger, args.steps)
    except LockLost as lost:
        print(f"{args.name} stops: {lost}")
        return 3
    print(f"{args.name} is done")
    return 0


def work(lock: HeldLock, ledger: Path, steps: int) -> None:
    """Does one step after another, until all are done or the lock is lost."""
    for number in range(1, steps + 1):
        if lock.uncertain:
            print(f"{lock.owner} starts nothing new: {lock.remaining:.1f} s left", flush=True)
        # This reads a clock that goes on while the process or its machine stands still. So a worker
        # that wakes up after an hour learns of its loss here, before the next step.
        if not lock.held.wait():
            return
        # The process can still be paused right here. Only the token closes that gap, if the store
        # compares it. A file compares nothing; see docs/fencing.md.
        with ledger.open("a") as file:
            print(lock.token, lock.owner, number, file=file)
        # A loss ends the slow part of a step at once. No server has to answer for that.
        if lock.lost.wait(timeout=0.1):
            return


if __name__ == "__main__":
    sys.exit(main())
