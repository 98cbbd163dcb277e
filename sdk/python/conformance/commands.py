"""The clock, commands and answers that both drivers of contributing/conformance.md share."""

import gc
import logging
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from random import Random
from typing import Any, Generic, NoReturn, TypeVar
from urllib.parse import quote, unquote

from kunci_client import (
    AsyncHeldLock,
    Busy,
    Event,
    HeldLock,
    Hooks,
    KunciError,
    Listing,
    Refused,
    Status,
    Transferred,
    Unrecorded,
)

Lock = TypeVar("Lock", HeldLock, AsyncHeldLock)

_CLIENT_OPTIONS = {
    "owner": "owner",
    "ca": "ca",
    "cert": "certificate",
    "cert_key": "key",
    "token_file": "access_token_file",
}
_SWITCHES = ("best_effort", "sessions", "discover")
_saying = threading.Lock()


class OwnError(Exception):
    """The error of a body that was told to fail."""

    def __init__(self) -> None:
        super().__init__("private")


class Command:
    def __init__(self, line: str) -> None:
        self.verb, *fields = line.rstrip("\n").split(" ")
        self._raw = dict(field.split("=", 1) for field in fields)
        self.key = unquote(self._raw.get("key", ""))
        self.fails = self._raw.get("fails") == "true"
        self.is_job = not self._raw.keys().isdisjoint(("cron", "every", "once"))
        self.checks = self._raw.get("checks") == "true"

    def text(self, name: str) -> str:
        return unquote(self._raw[name])

    def text_if(self, name: str) -> str | None:
        return self.text(name) if name in self._raw else None

    def number(self, name: str) -> int:
        return int(self._raw[name])

    def seconds(self, name: str = "time") -> float:
        return self.number(name) / 1_000

    def endpoints(self) -> str | None:
        return self.text_if("endpoints")

    def client_options(self) -> dict[str, Any]:
        texts = {to: self.text(name) for name, to in _CLIENT_OPTIONS.items() if name in self._raw}
        switches = {name: self._raw[name] == "true" for name in _SWITCHES if name in self._raw}
        times = {name: self.seconds(name) for name in ("retry_timeout",) if name in self._raw}
        return texts | switches | times

    def soak_options(self, owner: str) -> dict[str, Any]:
        return self.client_options() | {"owner": owner}

    def pool(self) -> tuple[list[str], int] | None:
        return (self.text("pool").split(","), self.number("any")) if "pool" in self._raw else None

    def options(self) -> dict[str, Any]:
        options: dict[str, Any] = {
            name: self.seconds(name) for name in ("ttl", "wait") if name in self._raw
        }
        if "id" in self._raw:
            options["request_id"] = self.text("id")
        if "metadata" in self._raw:
            options["metadata"] = self.text("metadata")
        if "mode" in self._raw:
            options["shared"] = self.text("mode") == "shared"
        if "permits" in self._raw:
            options["permits"] = tuple(map(int, self.text("permits").split("/")))
        if "close" in self._raw:
            options["close_for"] = self.seconds("close")
        return options

    def job_options(self) -> dict[str, Any]:
        options = self.options() | {name: name in self._raw for name in ("fail_if_busy", "again")}
        options |= {name: self.text_if(name) for name in ("cron", "tz")}
        options |= {it: self.seconds(it) for it in ("every", "retry_after") if it in self._raw}
        if "once" in self._raw:
            options["at_least"] = self.seconds("once")
        if "attempts" in self._raw:
            options["attempts"] = self.number("attempts")
        return options

    def after(self) -> int | str | None:
        return self.number("after") if "after" in self._raw else self.text_if("cursor")

    def transferred(self) -> Transferred:
        return Transferred(
            resources=[self.key],
            lease_id=self.text("lease"),
            grant_token=self.number("grant_token"),
            token=self.number("token"),
            ttl=self.seconds("ttl"),
        )


class BaseDriver(Generic[Lock]):
    """The state of a driver, and the commands that never wait."""

    def __init__(self) -> None:
        self.locks: dict[str, Lock] = {}
        self.leading: dict[str, Lock] = {}
        self.concluding: set[str] = set()
        self._ahead = 0
        self._hook_calls: list[str] = []

    def client_options(self, command: Command) -> dict[str, Any]:
        # The harness counts the library's warnings on standard error.
        logging.basicConfig()
        note = self._hook_calls.append
        hooks = Hooks(
            on_acquire=lambda _resource, _waited, error: note("failed" if error else "acquired"),
            on_release=lambda *_: note("released"),
            on_loss=lambda *_: note("lost"),
        )
        own = {"clock": lambda: time.monotonic_ns() + self._ahead, "hooks": hooks}
        return command.client_options() | own

    def keep(self, key: str, result: Lock | str | None) -> str:
        """Keeps a lock under its key, and returns the answer for any result."""
        if result is None or isinstance(result, str):
            return result or "refused"
        self.locks[key] = result
        return "held"

    def end_body(self, command: Command) -> str:
        """Does what the body of `works` does after its sleep."""
        self._ahead += int(command.text_if("leaps") or 0) * 1_000_000
        if command.fails:
            raise OwnError
        return "finished"

    @contextmanager
    def leadership(self, command: Command, lock: Lock) -> Iterator[None]:
        """Encloses the body of `campaigns`."""
        self.leading[command.key] = lock
        try:
            yield
        finally:
            del self.leading[command.key]
            self.concluding.discard(command.key)
            if command.fails:
                raise OwnError

    def do_forgets(self, command: Command) -> str:
        del self.locks[command.key]
        gc.collect()
        return "forgotten"

    def do_blocks(self, command: Command) -> str:
        time.sleep(command.seconds())
        return "unblocked"

    def do_state(self, command: Command) -> str:
        return self.locks[command.key].state

    def do_resources(self, command: Command) -> str:
        return ",".join(self.locks[command.key].resources)

    def do_token(self, command: Command) -> str:
        return str(self.locks[command.key].token)

    def do_grant_token(self, command: Command) -> str:
        return str(self.locks[command.key].grant_token)

    def do_queue(self, command: Command) -> str:
        return str(self.locks[command.key].queue_length)

    def do_final(self, command: Command) -> str:
        return "final" if self.locks[command.key].is_final else "renewable"

    def do_leaps(self, command: Command) -> str:
        self._ahead += command.number("time") * 1_000_000
        return "leapt"

    def do_role(self, command: Command) -> str:
        return "leader" if command.key in self.leading else "candidate"

    def do_check(self, command: Command) -> str:
        try:
            self.leading[command.key].check()
        except KunciError:
            return "failed"
        return "passed"

    def do_concludes(self, command: Command) -> str:
        self.concluding.add(command.key)
        return "concluding"

    def do_hooks(self, _: Command) -> str:
        kinds = ("acquired", "failed", "released", "lost")
        return ",".join(f"{kind}={self._hook_calls.count(kind)}" for kind in kinds)


class Belief:
    """One round of the soak under a lock."""

    def __init__(self, lock: HeldLock | AsyncHeldLock, random: Random) -> None:
        self._lock = lock
        self._until = time.monotonic() + random.uniform(0, 6 if random.random() < 0.2 else 0.5)
        self._readings: list[int] = []

    def goes_on(self) -> bool:
        reading = time.monotonic_ns()
        if self._lock.state == "lost":
            return False
        self._readings.append(reading)
        return time.monotonic() < self._until

    def report(self) -> None:
        if self._readings:
            key = self._lock.resource.removeprefix("soak/")
            say(f"belief {key} {self._lock.token} {self._readings[0]} {self._readings[-1]}")


def soak_resource(command: Command, random: Random) -> str:
    return f"soak/{random.randrange(command.number('keys'))}"


def soak_random(command: Command, owner: str) -> Random:
    return Random(f"{command.number('seed')} {owner}")


def soak_owners(command: Command) -> list[str]:
    return [f"{command.text('owner')}-{number}" for number in range(command.number("clients"))]


def describe(error: KunciError) -> str:
    kind = error.code if isinstance(error, Refused) else error.kind
    fields = f"certainty={error.certainty} retry={error.retry} code={error.code or 'none'}"
    return f"{'refused' if isinstance(error, Busy) else kind} {fields} {error}"


def describe_run(word: str, lock: HeldLock | AsyncHeldLock) -> str:
    return f"{word} scheduled_at={lock.scheduled_at.isoformat()}" if lock.scheduled_at else word


def describe_failed_work(
    error: OwnError | KunciError, entered: Sequence[HeldLock | AsyncHeldLock]
) -> str:
    """`entered` has the body's lock, if the body has begun."""
    if isinstance(error, OwnError):
        return describe_run("own_error", entered[0])
    if isinstance(error, Unrecorded):
        return "unrecorded"
    if not entered:
        return f"not_entered kind={describe(error)}"
    return "stopped" if error.kind == "lost" else describe(error)


def describe_event(event: Event | None) -> str:
    if event is None:
        return "closed"
    return f"{event.kind} key={quote(event.resource or '')} cursor={quote(event.cursor or '')}"


def describe_cursor(listing: Listing) -> str:
    return f"{len(listing.locks)} cursor={quote(listing.cursor or '')}"


def describe_transfer(lease: Transferred) -> str:
    tokens = f"grant_token={lease.grant_token} token={lease.token}"
    return f"transferred lease={lease.lease_id} {tokens} ttl={round(lease.ttl * 1_000)}"


def describe_metadata(status: Status) -> str:
    return quote(status.holder.metadata) if status.holder and status.holder.metadata else "none"


def describe_listing(listing: Listing) -> str:
    return ",".join(map(quote, listing.locks)) or "none"


def say(line: str) -> None:
    with _saying:
        print(line, flush=True)


def listen(take: Callable[[Command], object]) -> None:
    """Reads commands on a thread, so that the end of the input is seen during a command too."""

    def read() -> NoReturn:
        for line in sys.stdin:
            take(Command(line))
        os._exit(0)

    threading.Thread(target=read, daemon=True).start()
