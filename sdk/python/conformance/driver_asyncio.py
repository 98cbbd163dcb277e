"""The conformance driver for `AsyncClient`.

`do_x` runs the command `x` of contributing/conformance.md.
"""

import asyncio
import time
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any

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
from hold import hold_async
from kunci_client import (
    AsyncClient,
    AsyncHeldLock,
    AsyncWatch,
    HeldLock,
    KunciError,
    Loss,
    current_lock,
    run_once,
)

Result = AsyncHeldLock | str | None


class Driver(BaseDriver[AsyncHeldLock]):
    client: AsyncClient
    watch: AsyncWatch

    def __init__(self) -> None:
        super().__init__()
        self.begun: dict[str, asyncio.Task[Result]] = {}

    def begin(self, command: Command, work: Coroutine[Any, Any, Result]) -> str:
        self.begun[command.key] = asyncio.create_task(work)
        return "begun"

    async def stop(self, command: Command) -> None:
        work = self.begun.pop(command.key)
        work.cancel()
        with suppress(asyncio.CancelledError, KunciError):
            if isinstance(lock := await work, AsyncHeldLock):
                await lock.release()

    async def do_connect(self, command: Command) -> str:
        options = self.client_options(command)
        self.client = await AsyncClient(command.endpoints(), **options).connect()
        return "connected"

    async def do_acquire(self, command: Command) -> str:
        return self.keep(command.key, await self.acquire(command))

    async def acquire(self, command: Command) -> AsyncHeldLock:
        if pool := command.pool():
            return await self.client.acquire_any(*pool, **command.options())
        return await self.client.acquire(command.key, **command.options())

    async def do_try(self, command: Command) -> str:
        if pool := command.pool():
            lock = await self.client.try_acquire_any(*pool, **command.options())
        else:
            lock = await self.client.try_acquire(command.key, **command.options())
        return self.keep(command.key, lock)

    async def do_all(self, command: Command) -> str:
        keys = command.text("keys").split(",")
        return self.keep(keys[0], await self.client.acquire_all(keys, **command.options()))

    async def do_begin(self, command: Command) -> str:
        return self.begin(command, self.acquire(command))

    async def do_works(self, command: Command) -> str:
        entered: list[HeldLock | AsyncHeldLock] = []

        async def body(lock: HeldLock | AsyncHeldLock | None = None) -> str:
            entered.append(lock or current_lock())
            await asyncio.sleep(command.seconds())
            return describe_run(self.end_body(command), entered[0])

        async def work() -> str:
            try:
                if command.is_job:
                    once = run_once(command.key, client=self.client, **command.job_options())
                    return await once(body)() or "skipped"
                async with self.client.lock(command.key, **command.options()) as lock:
                    return await body(lock)
            except (OwnError, KunciError) as error:
                return describe_failed_work(error, entered)

        return self.begin(command, work())

    async def do_ends(self, command: Command) -> str:
        return self.keep(command.key, await self.begun.pop(command.key))

    async def do_abandon(self, command: Command) -> str:
        await self.stop(command)
        return "abandoned"

    async def do_release(self, command: Command) -> str:
        await self.locks[command.key].release(**command.options())
        return "released"

    async def do_transfer(self, command: Command) -> str:
        lock = self.locks[command.key]
        return describe_transfer(await lock.transfer(command.text("to"), **command.options()))

    async def do_adopt(self, command: Command) -> str:
        return self.keep(command.key, await self.client.adopt(command.transferred()))

    async def do_drop(self, command: Command) -> str:
        async with self.locks.pop(command.key):
            return "dropped"

    async def do_loses(self, command: Command) -> str:
        pushed: asyncio.Queue[Loss] = asyncio.Queue()
        self.locks[command.key].on_lost(pushed.put_nowait)
        try:
            return await asyncio.wait_for(pushed.get(), command.seconds())
        except TimeoutError:
            return "held"

    async def do_crowd(self, command: Command) -> str:
        notes = []

        async def member(_: int) -> None:
            async with self.client.lock(command.key) as lock:
                notes.append(lock.token)
                await asyncio.sleep(0.002)
                notes.append(lock.token)

        await asyncio.gather(*map(member, range(command.number("count"))))
        return ",".join(map(str, notes))

    async def do_campaigns(self, command: Command) -> str:
        async def lead(lock: AsyncHeldLock) -> str:
            with self.leadership(command, lock):
                while command.key not in self.concluding:
                    await asyncio.sleep(0.05)
                    if command.checks:
                        lock.check()
            return "finished"

        async def run() -> str:
            try:
                return await self.client.election(command.key, **command.options()).run(lead)
            except OwnError:
                return "own_error"

        return self.begin(command, run())

    async def do_resigns(self, command: Command) -> str:
        await self.stop(command)
        return "resigned"

    async def do_leader(self, command: Command) -> str:
        leader = await self.client.election(command.key).leader()
        return leader.owner if leader else "nobody"

    async def do_metadata(self, command: Command) -> str:
        return describe_metadata(await self.client.status(command.key))

    async def do_list(self, command: Command) -> str:
        return describe_listing(await self.client.list(command.text("prefix")))

    async def do_listing(self, command: Command) -> str:
        return describe_cursor(await self.client.list(command.text("prefix")))

    async def do_watch(self, command: Command) -> str:
        self.watch = await self.client.watch(command.text("prefix"), after=command.after())
        return "watching"

    async def do_event(self, _: Command) -> str:
        return describe_event(await anext(self.watch, None))

    async def do_closes(self, _: Command) -> str:
        await self.client.close()
        return "closed"

    async def do_hold(self, command: Command) -> str:
        return await hold_async(command)

    async def do_soak(self, command: Command) -> str:
        until = time.monotonic() + command.seconds()

        async def soak(owner: str) -> None:
            client = AsyncClient(command.text("endpoints"), **command.soak_options(owner))
            random = soak_random(command, owner)
            while time.monotonic() < until:
                try:
                    lock = await client.acquire(soak_resource(command, random), ttl=2, wait=5)
                except KunciError:
                    await asyncio.sleep(0.2)
                    continue
                belief = Belief(lock, random)
                while belief.goes_on():
                    await asyncio.sleep(0.05)
                belief.report()
                with suppress(KunciError):
                    await lock.release()
            await client.close()

        await asyncio.gather(*map(soak, soak_owners(command)))
        return "done"


async def main() -> None:
    driver = Driver()
    commands: asyncio.Queue[Command] = asyncio.Queue()
    loop = asyncio.get_running_loop()
    listen(lambda command: loop.call_soon_threadsafe(commands.put_nowait, command))
    while True:
        command = await commands.get()
        try:
            answer = getattr(driver, f"do_{command.verb}")(command)
            say(answer if isinstance(answer, str) else await answer)
        except KunciError as error:
            say(describe(error))


if __name__ == "__main__":
    asyncio.run(main())
