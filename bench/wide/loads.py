"""The kinds of load that one side of a row can have.

A driver reads one order a line, and responds with a count. Any failure ends the driver. It takes its server from the variables
KUNCI_ENDPOINTS, KUNCI_CA_FILE and KUNCI_ACCESS_TOKEN_FILE.

    run WORK CALLERS NAMES MILLISECONDS    The callers repeat an operation. They are spread evenly over the names.
    hold WHAT COUNT                        The driver takes so many locks or other things, and keeps them until it ends.
"""

import json
import resource
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from servers import HANG_SECONDS, Failed, ZooKeeper
from systems import Running, processor_seconds

# Code that is compiled while it runs needs longer to reach its speed. ZooKeeper's nodes are such code too.
WARM_UP_SECONDS = {"Java": 4, "TypeScript": 1.5}
FIRST_JAVA_SECONDS, FIRST_ZOOKEEPER_SECONDS = 8, 30
WARM_UP_CALLERS = 64
LAST_WARM_UP_SECONDS = 0.2
HELD_TTL_SECONDS = 10


@dataclass(frozen=True)
class Done:
    """What a client has done in one round, and its processor time for that."""

    operations: float
    seconds: float
    client_seconds: float


class Load:
    def languages(self) -> set[str]:
        """The drivers that it needs."""
        return set()

    def warm_up(self, system: Running, at: str) -> None:
        self.run(system, at, LAST_WARM_UP_SECONDS)

    def run(self, system: Running, at: str, seconds: float) -> Done:
        raise NotImplementedError


@dataclass(frozen=True)
class Calls(Load):
    """Callers in a driver. Each has its own name, unless the load is hot."""

    language: str
    work: str
    callers: int = 1
    is_hot: bool = False

    def languages(self) -> set[str]:
        return {self.language}

    def warm_up(self, system: Running, at: str) -> None:
        driver, seconds = system.driver(self.language, at), WARM_UP_SECONDS.get(self.language)
        if seconds and self.work not in driver.warm:
            if self.language == "Java" and not any(work.split(":")[0] == self.work.split(":")[0] for work in driver.warm):
                seconds = FIRST_ZOOKEEPER_SECONDS if system.system.kind is ZooKeeper else FIRST_JAVA_SECONDS
            Calls(self.language, self.work, WARM_UP_CALLERS, self.is_hot).run(system, at, seconds)
            # A JIT compiler discards code when it first meets another kind of load.
            self.run(system, at, 1)
            driver.warm.add(self.work)
        super().warm_up(system, at)

    def run(self, system: Running, at: str, seconds: float) -> Done:
        driver = system.driver(self.language, at)
        began, used = time.monotonic(), processor_seconds(driver.process.pid)
        count = driver.ask(f"run {self.work} {self.callers} {1 if self.is_hot else self.callers} {seconds * 1000:.0f}", seconds)
        return Done(count, time.monotonic() - began, processor_seconds(driver.process.pid) - used)


@dataclass(frozen=True)
class Holding(Load):
    """A library holds locks, and does nothing else. A round lasts one TTL, and so has each lock's renewals in full."""

    language: str
    work: str
    count: int

    def languages(self) -> set[str]:
        return {self.language}

    def warm_up(self, system: Running, at: str) -> None:
        system.driver(self.language, at).ask(f"hold {self.work} {self.count}")
        # The first renewals also pay for compiling their code, and for collecting the garbage of the acquires.
        time.sleep(HELD_TTL_SECONDS)

    def run(self, system: Running, at: str, seconds: float) -> Done:
        pid, leases = system.driver(self.language, at).process.pid, system.metric("kunci_leases")
        used = processor_seconds(pid)
        time.sleep(HELD_TTL_SECONDS)
        done = Done(self.count, HELD_TTL_SECONDS, processor_seconds(pid) - used)
        if leases < self.count or system.metric("kunci_leases") < leases:
            raise Failed(f"the {self.language} library has lost some of its {self.count} locks")
        return done


def execute(system: Running, variables: dict[str, str], line: str, seconds: float = 0) -> tuple[str, Done]:
    """Runs a command in the system's directory, and returns its output. `{data}` is the first node's data directory."""
    argv = line.format(data=system.nodes[0].data.name).split()
    argv = [str(file) for word in argv for file in (sorted(Path("/").glob(word[1:])) if "*" in word else [word])]
    argv[0] = str(system.programs.get(argv[0], argv[0]))
    began, before = time.monotonic(), resource.getrusage(resource.RUSAGE_CHILDREN)
    ended = subprocess.run(
        argv, cwd=system.directory, env=variables, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds + HANG_SECONDS
    )
    took, after = time.monotonic() - began, resource.getrusage(resource.RUSAGE_CHILDREN)
    if ended.returncode != 0:
        raise Failed(f"`{line}` ended with {ended.returncode}: {ended.stderr[-1500:]}")
    return ended.stdout, Done(1, took, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)


@dataclass(frozen=True)
class Command(Load):
    """One operation is a run of some commands, which `; ` separates. Each must print `expected`."""

    lines: str
    expected: str = ""

    def run(self, system: Running, at: str, seconds: float) -> Done:
        variables, total = system.variables(at), Done(0, 0, 0)
        while total.seconds < seconds:
            for index, line in enumerate(self.lines.split("; ")):
                printed, done = execute(system, variables, line)
                if self.expected not in printed:
                    raise Failed(f"`{line}` printed {printed[:200]!r}, expected {self.expected!r} in it")
                total = Done(total.operations + (index == 0), total.seconds + done.seconds, total.client_seconds + done.client_seconds)
        return total


@dataclass(frozen=True)
class Bench(Load):
    """The cycles of `kunci bench`, which sends its requests through the Rust library."""

    callers: int = 1
    scheme: str = ""

    def run(self, system: Running, at: str, seconds: float) -> Done:
        variables = system.variables(at)
        line = f"kunci bench acquire-release --clients {self.callers} --warm-up 0s --duration {seconds * 1000:.0f}ms --json"
        printed, done = execute(system, variables, f"{line} --endpoints {self.scheme}{variables['KUNCI_ENDPOINTS']}", seconds)
        report = json.loads(printed)
        if report["errors"]:
            raise Failed(f"`{line}` had errors: {report['errors']}")
        return Done(report["operations"] / 2, report["seconds"], done.client_seconds)


@dataclass(frozen=True)
class Idle(Load):
    """Nothing but the system's crowd."""

    def run(self, system: Running, at: str, seconds: float) -> Done:
        time.sleep(seconds)
        return Done(1, seconds, 0)
