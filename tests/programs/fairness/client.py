"""Takes steps on one connection: puts variables into their requests, and checks their answers."""

import itertools
import re
from collections import Counter
from collections.abc import Iterable, Mapping
from functools import cache

from etcd_wires import Gateway, Grpc
from rows import LANES, Data, Step, Wire
from wires import Connection, Http, Native, Redis, Word, ZooKeeper

CONNECTIONS: dict[Wire, type[Connection]] = {
    "http": Http,
    "native": Native,
    "redis": Redis,
    "etcd": Grpc,
    "gateway": Gateway,
    "zookeeper": ZooKeeper,
    "word": Word,
}
# How each protocol tells a caller that it asks for too much at once.
OVERLOADED = re.compile(
    r'503 .*"code":"overloaded"|E .* code=overloaded|-LOADING|-TRYAGAIN|.*etcdserver: too many requests|.*client_bytes_max|-7 '
)
numbers = itertools.count(1)


class WrongAnswer(Exception):
    """An answer that its step doesn't allow."""


FAILURES = (WrongAnswer, OSError, EOFError)


def unique() -> str:
    return f"{next(numbers):08}"


def reason(failure: BaseException) -> str:
    return str(failure) or type(failure).__name__


@cache
def variables_of(step: Step) -> list[str]:
    return sorted(set(re.findall(r"<(\w+)>", repr(step.request))))


def resolved(data: Data, mark: str, value: str) -> Data:
    if isinstance(data, str):
        return data.replace(mark, value)
    if isinstance(data, dict):
        return {key: resolved(item, mark, value) for key, item in data.items()}
    return [resolved(item, mark, value) for item in data] if isinstance(data, list | tuple) else data


class Group:
    """What the clients of one row share."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        self.variables = variables
        self.encoded: dict[tuple[Step, tuple[str, ...]], list[bytes]] = {}
        self.expected: Counter[Step] = Counter()
        self.overloaded = 0


class Client:
    def __init__(self, connection: Connection, number: int, group: Group) -> None:
        self.connection, self.group = connection, group
        self.variables = {**group.variables, "own": f"{number:05}", "lane": f"{number % LANES:06}"}

    def encode_ahead(self, steps: Iterable[Step]) -> None:
        """Encodes the requests that are the same in each round."""
        for step in steps:
            used = variables_of(step)
            if step.request is not None and "unique" not in used and all(name in self.variables for name in used):
                self.group.encoded[step, self.values(step)] = self.encode(step)

    def values(self, step: Step) -> tuple[str, ...]:
        return tuple(self.variables[name] for name in variables_of(step))

    def encode(self, step: Step) -> list[bytes]:
        if messages := self.group.encoded.get((step, self.values(step))):
            return messages
        request = step.request
        for name in variables_of(step):
            request = resolved(request, f"<{name}>", self.variables[name])
        return self.connection.encode(step, request)

    async def round(self, steps: Iterable[Step]) -> None:
        self.variables["unique"] = unique()
        for step in steps:
            while not await self.take(step):
                pass

    async def take(self, step: Step) -> bool:
        """Returns false if the step must be repeated, because the node was overloaded."""
        count = 1
        if step.request is not None:
            messages = self.encode(step)
            count = step.depth * (step.answers or messages[0].count(b"\n"))
            await self.connection.send(step, messages)
        expect, found, was_overloaded, collected = re.compile(step.expect, re.DOTALL), None, False, []
        for _ in range(count):
            text, size = await self.connection.receive(step)
            if size >= step.size and (match := expect.match(text)):
                found = match
                self.group.expected[step] += 1
                if step.collect:
                    collected.append(step.collect.format(*match.groups()))
            elif OVERLOADED.match(text):
                self.group.overloaded += 1
                was_overloaded = True
                # A refusal is the last answer to a subscription, however many channels are left.
                if step.calls[0] in ("SUBSCRIBE", "PSUBSCRIBE"):
                    break
            elif not re.match(step.also, text):
                shown = re.sub(r"(.)\1{15,}", r"\1…", text)[:300]
                sizes = f" of {step.size} bytes, not {size}" if size < step.size else ""
                raise WrongAnswer(f"{step.calls[0]} got {shown!r}: expected {step.expect}{sizes}")
        if found:
            self.variables.update(found.groupdict())
        if collected:
            self.variables["collected"] = "".join(collected)
        return found is not None or not was_overloaded
