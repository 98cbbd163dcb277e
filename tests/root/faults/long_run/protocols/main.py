"""The long run's client for one protocol. It locks, counts and reads until it is killed, and prints the reports of judge.rs."""

import argparse
import importlib
import os
import random
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from connection import TTL, Connection, Counting, Grant, Server

# A holder subtracts 1 % and 20 ms from its lease, as kunci's libraries do.
RELIABLE_NS = TTL * 990_000_000 - 20_000_000
RENEW_EVERY = TTL / 4
LOCKS = {"soak": 8, "mixed": 4}
now = time.monotonic_ns


def report(kind: str, name: str, value: int, began: int, ended: int) -> None:
    os.write(1, f"{kind} {name} {value} {began} {ended}\n".encode())


class Worker:
    """One thread with one connection. After an error it connects anew."""

    def __init__(self, arguments: argparse.Namespace, number: int, cells: list[str]) -> None:
        self.arguments, self.cells = arguments, cells
        self.library = importlib.import_module(f"with_{arguments.protocol.replace('bulk', 'redis')}")
        self.random = random.Random(f"{arguments.seed} {number}")
        self.connection: Connection | None = None
        self.is_at_kunci = True
        self.failures = 0

    def connect(self) -> Connection:
        is_at_kunci = not self.arguments.old or Path(f"{self.arguments.namespace}.switched").exists()
        if self.connection and is_at_kunci != self.is_at_kunci:
            raise ConnectionAbortedError("the address was switched")
        if not self.connection:
            self.is_at_kunci = is_at_kunci
            address = self.some_node() if is_at_kunci else self.arguments.old
            host, port = address.split(":")
            self.connection = self.library.Client(Server(host, int(port), is_at_kunci))
        return self.connection

    def some_node(self) -> str:
        """Mostly a node of the cell that the operator has named after a move. The other cells must refuse, or forward HTTP."""
        if self.arguments.protocol == "http" or self.random.random() < 0.25:
            cell = self.random.choice(self.cells)
        else:
            home = Path(f"{self.arguments.namespace}.home")
            cell = (home.exists() and home.read_text()) or self.cells[0]
        return self.random.choice(cell.split(","))

    @contextmanager
    def attempt(self) -> Iterator[None]:
        try:
            yield
            self.failures = 0
        except (OSError, *self.library.ERRORS) as error:
            print(now(), type(error).__name__, " ".join(str(error).split())[:300], file=sys.stderr)
            if self.connection:
                self.connection.close()
            self.connection, self.failures = None, self.failures + 1
            time.sleep(min(0.1 * self.failures, 1))

    def repeat(self, step: Callable[["Worker"], None]) -> None:
        while True:
            with self.attempt():
                step(self)
            time.sleep(self.random.uniform(0.1, 1))

    def some_lock(self) -> str:
        return f"{self.arguments.namespace}/{self.random.randrange(LOCKS.get(self.arguments.namespace, 1))}"

    def lock(self) -> None:
        connection, sent = self.connect(), now()
        if grant := connection.acquire(self.some_lock()):
            self.hold(grant, sent + RELIABLE_NS)
            self.connect().release(grant)

    def hold(self, grant: Grant, deadline: int) -> None:
        began = now()
        end = began + self.random.randrange(5_000_000_000 if self.random.random() < 0.15 else 400_000_000)
        if self.arguments.never_renew:
            deadline = end = began + 5 * RELIABLE_NS
        try:
            while now() < min(end, deadline):
                time.sleep(max(0, min(RENEW_EVERY, (end - now()) / 1e9)))
                if deadline < end:
                    deadline = self.renew(grant, deadline)
        finally:
            if began < deadline:
                report("belief", grant.name, grant.token, began, min(now(), deadline))

    def renew(self, grant: Grant, deadline: int) -> int:
        """Returns the new deadline. A refusal leaves the old one, since the server has promised it."""
        sent = now()
        if self.arguments.protocol == "zookeeper":
            # A new connection would close the session, so an error ends the hold first.
            return sent + RELIABLE_NS if self.connect().renew(grant) else deadline
        with self.attempt():
            if self.connect().renew(grant):
                return sent + RELIABLE_NS
        return deadline

    def observe(self) -> None:
        connection, sent = self.connect(), now()
        if not isinstance(connection, Counting):
            name = self.some_lock()
            report("status", name, connection.read(name), sent, now())
            return
        name = f"{self.arguments.namespace}/{self.arguments.protocol}-counter"
        # The read comes first, so that few additions fail. Each failed one may have taken effect, and so could hide a doubled one.
        report("read", name, connection.read(name), sent, now())
        if self.random.random() < 0.5:
            sent = now()
            report("adding", name, 0, sent, sent)
            report("added", name, connection.add(name), sent, now())

    def fill(self, prefix: str) -> None:
        """Lets a cell's log grow by so much that its nodes write a snapshot every few minutes."""
        self.library.Client.fill(self.connect(), prefix)
        report("filled", prefix, 0, now(), now())
        time.sleep(0.7)


def crash(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    if failure.thread and failure.thread.name == "worker":
        os._exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("protocol", choices=["http", "redis", "etcd", "zookeeper", "bulk"])
    parser.add_argument("namespace")
    parser.add_argument("--cells", nargs=3, required=True, help="the endpoints of the cells a, b and c")
    parser.add_argument("--seed", required=True)
    parser.add_argument("--old", help="the server to use unless the file NAMESPACE.switched exists")
    parser.add_argument("--never-renew", action="store_true", help="be a broken holder, which works on after its lease")
    arguments = parser.parse_args()

    tasks: list[tuple[Callable[[Worker], None], list[str]]]
    if arguments.protocol == "bulk":
        cells = zip("abc", arguments.cells, strict=True)
        tasks = [(partial(Worker.fill, prefix=f"{arguments.namespace}-{name}/"), [cell]) for name, cell in cells]
    else:
        tasks = [(step, arguments.cells[:1] if arguments.old else arguments.cells) for step in 2 * [Worker.lock, Worker.observe]]
    threading.excepthook = crash
    for number, (step, endpoints) in enumerate(tasks):
        threading.Thread(target=Worker(arguments, number, endpoints).repeat, args=[step], name="worker").start()
    threading.Event().wait()


if __name__ == "__main__":
    main()
