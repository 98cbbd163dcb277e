"""The conformance driver for `Client`.

`do_x` runs the command `x` of contributing/conformance.md.
"""

import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from queue import SimpleQueue
from typing import cast

from commands import (
    BaseDriver,
    Belief,
    Command,
    OwnError,
    describe,
    describe_cursor,
    describe_event,
    describe_failed_work,
    describe_listing,
    describe_metadata,
    describe_run,
    describe_transfer,
    listen,
    say,
    soak_owners,
    soak_random,
    soak_resource,
)
from hold import hold
from kunci_client import Client, HeldLock, KunciError, Loss, Watch, current_lock, run_once

Result = HeldLock | str | None


class Driver(BaseDriver[HeldLock]):
    client: Client
    watch: Watch

    def __init__(self) -> None:
        super().__init__()
        self.begun: dict[str, tuple[Future[Result], threading.Event]] = {}

    def begin(self, command: Command, work: Callable[[threading.Event], Result]) -> str:
        stop = threading.Event()
        self.begun[command.key] = (ThreadPoolExecutor(1).submit(work, stop), stop)
        return "begun"

    def stop(self, command: Command) -> None:
        work, stop = self.begun.pop(command.key)
        stop.set()
        with suppress(KunciError):
            if isinstance(lock := work.result(), HeldLock):
                lock.release()

    def do_connect(self, command: Command) -> str:
        options = self.client_options(command)
        self.client = Client(command.endpoints(), **options).connect()
        return "connected"

    def do_acquire(self, command: Command) -> str:
        return self.keep(command.key, self.acquire(command, stop=None))

    def acquire(self, command: Command, stop: threading.Event | None) -> HeldLock:
        if pool := command.pool():
            return self.client.acquire_any(*pool, stop=stop, **command.options())
        return self.client.acquire(command.key, stop=stop, **command.options())

    def do_try(self, command: Command) -> str:
        if pool := command.pool():
            return self.keep(command.key, self.client.try_acquire_any(*pool, **command.options()))
        lock = self.client.try_acquire(command.key, **command.options())
        return self.keep(command.key, lock)

    def do_all(self, command: Command) -> str:
        keys = command.text("keys").split(",")
        return self.keep(keys[0], self.client.acquire_all(keys, **command.options()))

    def do_begin(self, command: Command) -> str:
        return self.begin(command, lambda stop: self.acquire(command, stop))

    def do_works(self, command: Command) -> str:
        entered: list[HeldLock] = []

        def body(lock: HeldLock) -> str:
            entered.append(lock)
            is_lost = lock.lost.wait(command.seconds())
            return describe_run("finished" if is_lost else self.end_body(command), lock)

        def work(stop: threading.Event) -> str:
            try:
                if command.is_job:
                    once = run_once(command.key, client=self.client, **command.job_options())
                    return once(lambda: body(cast("HeldLock", current_lock())))() or "skipped"
                with self.client.lock(command.key, stop=stop, **command.options()) as lock:
                    return body(lock)
            except (OwnError, KunciError) as error:
                return describe_failed_work(error, entered)

        return self.begin(command, work)

    def do_ends(self, command: Command) -> str:
        work, _ = self.begun.pop(command.key)
        return self.keep(command.key, work.result())

    def do_abandon(self, command: Command) -> str:
        self.stop(command)
        return "abandoned"

    def do_release(self, command: Command) -> str:
        self.locks[command.key].release(**command.options())
        return "released"

    def do_transfer(self, command: Command) -> str:
        lock = self.locks[command.key]
        return describe_transfer(lock.transfer(command.text("to"), **command.options()))

    def do_adopt(self, command: Command) -> str:
        return self.keep(command.key, self.client.adopt(command.transferred()))

    def do_drop(self, command: Command) -> str:
        with self.locks.pop(command.key):
            return "dropped"

    def do_loses(self, command: Command) -> str:
        pushed: Future[Loss] = Future()
        self.locks[command.key].on_lost(pushed.set_result)
        try:
            return pushed.result(command.seconds())
        except TimeoutError:
            return "held"

    def do_crowd(self, command: Command) -> str:
        notes = []

        def member(_: int) -> None:
            with self.client.lock(command.key) as lock:
                notes.append(lock.token)
                time.sleep(0.002)
                notes.append(lock.token)

        with ThreadPoolExecutor(command.number("count")) as threads:
            list(threads.map(member, range(command.number("count"))))
        return ",".join(map(str, notes))

    def do_campaigns(self, command: Command) -> str:
        def run(stop: threading.Event) -> str | None:
            def lead(lock: HeldLock) -> str:
                with self.leadership(command, lock):
                    while command.key not in self.concluding:
                        if stop.is_set() or lock.lost.wait(0.05):
                            break
                        if command.checks:
                            lock.check()
                return "finished"

            try:
                return self.client.election(command.key, **command.options()).run(lead, stop=stop)
            except OwnError:
                return "own_error"

        return self.begin(command, run)

    def do_resigns(self, command: Command) -> str:
        self.stop(command)
        return "resigned"

    def do_leader(self, command: Command) -> str:
        leader = self.client.election(command.key).leader()
        return leader.owner if leader else "nobody"

    def do_metadata(self, command: Command) -> str:
        return describe_metadata(self.client.status(command.key))

    def do_list(self, command: Command) -> str:
        return describe_listing(self.client.list(command.text("prefix")))

    def do_listing(self, command: Command) -> str:
        return describe_cursor(self.client.list(command.text("prefix")))

    def do_watch(self, command: Command) -> str:
        self.watch = self.client.watch(command.text("prefix"), after=command.after())
        return "watching"

    def do_event(self, _: Command) -> str:
        return describe_event(next(self.watch, None))

    def do_closes(self, _: Command) -> str:
        self.client.close()
        return "closed"

    def do_hold(self, command: Command) -> str:
        return hold(command)

    def do_soak(self, command: Command) -> str:
        until = time.monotonic() + command.seconds()

        def soak(owner: str) -> None:
            client = Client(command.text("endpoints"), **command.soak_options(owner))
            random = soak_random(command, owner)
            while time.monotonic() < until:
                try:
                    lock = client.acquire(soak_resource(command, random), ttl=2, wait=5)
                except KunciError:
                    time.sleep(0.2)
                    continue
                belief = Belief(lock, random)
                while belief.goes_on():
                    time.sleep(0.05)
                belief.report()
                with suppress(KunciError):
                    lock.release()
            client.close()

        with ThreadPoolExecutor(command.number("clients")) as threads:
            list(threads.map(soak, soak_owners(command)))
        return "done"


def main() -> None:
    driver = Driver()
    commands: SimpleQueue[Command] = SimpleQueue()
    listen(commands.put)
    while True:
        command = commands.get()
        try:
            say(getattr(driver, f"do_{command.verb}")(command))
        except KunciError as error:
            say(describe(error))


if __name__ == "__main__":
    main()
