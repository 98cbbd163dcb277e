"""The command `hold` of both drivers: a program that works under one lock, and reports on it."""

import asyncio
import atexit
import gc
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NoReturn

from commands import Command, describe
from heap import FullHeap
from kunci_client import (
    AsyncClient,
    AsyncHeldLock,
    Client,
    HeldLock,
    KunciError,
    Loss,
    Retry,
    current_lock,
    run_once,
)

_STEP = 0.05
RETRY_AFTER = 0.25


def report(word: str, *details: object, at: int | None = None) -> None:
    line = " ".join(map(str, (word, at or time.monotonic_ns(), *details)))
    os.write(1, f"{line}\n".encode())


class Holder:
    """What doesn't depend on the kind of client."""

    def __init__(self, command: Command) -> None:
        self._command = command
        self._crash = command.text_if("crash")
        self._has_started = self._has_finished = self._is_told = False
        self._polls = command.text_if("notice_only") != "true"
        self._heap: FullHeap | None = None
        self.fault = command.text_if("fault") or "thread"
        self.is_stubborn = command.text_if("stubborn") == "true"
        self.is_once = command.text("way") == "once"
        self.client_options = command.client_options()
        self.client_options["sessions"] = command.text("way") == "session"
        self.options: dict[str, Any] = command.options() | {"lock_delay": command.seconds("delay")}
        if self.is_once:
            self.options["at_least"] = command.seconds("at_least")
            # The table judges when the lock passes on, which a pause or a bound would delay.
            self.options |= {"attempts": 1_000, "retry_after": 0}

    @contextmanager
    def working(self, lock: HeldLock | AsyncHeldLock) -> Iterator[None]:
        self._has_started, child = True, None
        lock.on_lost(self._tell)
        report("started", lock.token)
        if script := self._command.text_if("child"):
            child = subprocess.Popen(["sh", "-c", script], stdin=subprocess.DEVNULL)
        try:
            yield
        finally:
            if self._heap:
                self._heap.free()
            if child:
                child.kill()
                child.wait()
            report("stopped", "finished" if self._has_finished else "cancelled")

    def _tell(self, loss: Loss) -> None:
        self._is_told = True
        report("told", loss)

    def step(self, lock: HeldLock | AsyncHeldLock) -> bool:
        """Returns whether the work goes on."""
        try:
            return self._step(lock)
        except MemoryError:
            return not self._is_told

    def _step(self, lock: HeldLock | AsyncHeldLock) -> bool:
        reading = time.monotonic_ns()
        if not self.is_stubborn and (lock.state == "lost" if self._polls else self._is_told):
            return False
        report("working", at=reading)
        self._has_finished = Path(self._command.text("finish")).exists()
        if self.take_crash("heap"):
            self._heap = FullHeap()
            report("answered")
        if self._heap:
            self._heap.fill()
        return not self._has_finished

    def take_crash(self, fault: str) -> bool:
        if is_due := fault == self.fault and self._crash is not None and Path(self._crash).exists():
            self._crash = None
        return is_due

    def report_attempt(self, result: KunciError | str | None) -> bool:
        """Returns whether it was the last."""
        if not isinstance(result, KunciError):
            report("ended", result or "done")
        elif self._has_started or result.retry is Retry.NEVER:
            report("ended", "error", describe(result))
        else:
            report("retrying", describe(result).split()[0])
            return False
        return True


def hold(command: Command) -> NoReturn:
    holder = Holder(command)
    client = Client(command.endpoints(), **holder.client_options)

    def run() -> NoReturn:
        while not holder.report_attempt(attempt(command, holder, client)):
            time.sleep(RETRY_AFTER)
        while True:
            time.sleep(60)

    if holder.fault != "runtime":
        run()
    # The interpreter's shutdown begins, and gets no further than its exit handlers.
    worker = threading.Thread(target=run, daemon=True)
    worker.start()
    while not holder.take_crash("runtime"):
        time.sleep(_STEP)
    atexit.register(worker.join)
    atexit.register(report, "answered")
    sys.exit()


def attempt(command: Command, holder: Holder, client: Client) -> KunciError | str | None:
    pid = os.getpid()

    def ask_again() -> None:
        with suppress(KunciError):
            client.acquire(f"{command.key}/other", wait=2).release()
        report("answered")

    def work(lock: HeldLock | AsyncHeldLock) -> str:
        if command.text_if("child"):
            if (copy := os.fork()) == 0:
                return "ok"
            os.waitpid(copy, 0)
        with holder.working(lock):
            while holder.step(lock):
                if holder.take_crash("thread"):
                    os.closerange(3, 64)
                    report("crashed")
                    threading.Thread(target=ask_again).start()
                time.sleep(_STEP)
        return "ok"

    def job() -> str:
        return work(current_lock())

    report("asking")
    try:
        if holder.is_once:
            return run_once(command.key, client=client, **holder.options)(job)()
        with client.lock(command.key, **holder.options) as lock:
            return work(lock)
    except KunciError as error:
        return error
    finally:
        if os.getpid() != pid:
            os._exit(0)


async def hold_async(command: Command) -> NoReturn:
    holder = Holder(command)
    if holder.fault == "runtime":
        await asyncio.to_thread(_hold_on_closing_loop, command, holder)
    else:
        await _hold_on_loop(command, holder)
    while True:
        await asyncio.sleep(60)


def _hold_on_closing_loop(command: Command, holder: Holder) -> None:
    loop = asyncio.new_event_loop()
    holding = loop.create_task(_hold_on_loop(command, holder))
    while not holder.take_crash("runtime"):
        loop.run_until_complete(asyncio.sleep(_STEP))
    loop.run_until_complete(loop.shutdown_asyncgens())
    loop.close()
    del holding
    gc.collect()
    report("answered")


async def _hold_on_loop(command: Command, holder: Holder) -> None:
    own_descriptors, tasks = _descriptors(), []
    client = AsyncClient(command.endpoints(), **holder.client_options)

    async def ask_again() -> None:
        with suppress(KunciError):
            await (await client.acquire(f"{command.key}/other", wait=2)).release()
        report("answered")

    def work_on_thread(lock: HeldLock | AsyncHeldLock) -> str:
        while holder.step(lock):
            time.sleep(_STEP)
        return "ok"

    async def work(lock: HeldLock | AsyncHeldLock) -> str:
        with holder.working(lock):
            if holder.fault == "runtime":
                return await asyncio.to_thread(work_on_thread, lock)
            while holder.step(lock):
                if holder.take_crash("thread"):
                    for number in _descriptors() - own_descriptors:
                        os.closerange(number, number + 1)
                    report("crashed")
                    tasks.append(asyncio.create_task(ask_again()))
                try:
                    await asyncio.sleep(_STEP)
                except asyncio.CancelledError:
                    if not holder.is_stubborn:
                        raise
        return "ok"

    async def job() -> str:
        return await work(current_lock())

    async def attempt() -> KunciError | str | None:
        report("asking")
        try:
            if holder.is_once:
                return await run_once(command.key, client=client, **holder.options)(job)()
            async with client.lock(command.key, **holder.options) as lock:
                return await work(lock)
        except KunciError as error:
            return error

    while not holder.report_attempt(await attempt()):
        await asyncio.sleep(RETRY_AFTER)


def _descriptors() -> set[int]:
    return {number for number in range(3, 64) if Path(f"/proc/self/fd/{number}").is_symlink()}
