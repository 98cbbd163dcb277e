"""The loads of a fleet's jobs: many that are due at once, and reading the state of all of them."""

import asyncio
import json
import time
from collections import Counter
from dataclasses import dataclass
from urllib.parse import quote

from cluster import Node
from loads import Done, Load
from servers import HANG_SECONDS, Failed
from systems import Running

# The starts that one host has sent and that have no response yet.
OPEN_STARTS = 200
# They are all within three hours of UTC.
ZONES = ("UTC", "Europe/Berlin", "Europe/London", "Africa/Cairo")


@dataclass(frozen=True)
class Due(Load):
    """Every host starts every job at once, and stands by. One operation ends when all starts have their responses."""

    jobs: int
    hosts: int
    has_calendar: bool

    def warm_up(self, system: Running, at: str) -> None:
        Due(OPEN_STARTS, self.hosts, self.has_calendar).run(system, at, 0)

    def run(self, system: Running, at: str, seconds: float) -> Done:
        batch = time.monotonic_ns()
        # Each connection is another owner, so the hosts can share the request ids.
        starts = [f"A due/{batch}/{n} 30 0 req={batch}-{n} {self.schedule(n)}\n".encode() for n in range(self.jobs)]
        began, used = time.monotonic(), time.process_time()
        results = asyncio.run(asyncio.wait_for(start_all(system.addresses(at), starts, self.hosts), HANG_SECONDS))
        done = Done(1, time.monotonic() - began, time.process_time() - used)
        if results != Counter(succeeded=self.jobs, skipped=self.jobs * (self.hosts - 1)):
            raise Failed(f"{self.jobs} jobs on {self.hosts} hosts gave {dict(results)}, expected one success of each job")
        return done

    def schedule(self, number: int) -> str:
        """The calendars differ, and none has a scheduled time while the row runs."""
        if not self.has_calendar:
            return "every=86400"
        expression = f"{number % 60} {(time.gmtime().tm_hour + 8 + number // 60 % 8) % 24} * * *"
        return f"cron={quote(expression)} tz={ZONES[number // 480 % len(ZONES)]}"


async def start_all(address: str, starts: list[bytes], hosts: int) -> Counter[str]:
    return sum(await asyncio.gather(*(start_on_host(address, starts) for _ in range(hosts))), Counter())


async def start_on_host(address: str, starts: list[bytes]) -> Counter[str]:
    """Sends the starts over one connection, reports each run as a success at once, and counts how the starts end."""
    reader, writer = await asyncio.open_connection(*address.rsplit(":", 1))
    results: Counter[str] = Counter()
    sent, rest = 0, b""
    while (ended := results.total()) < len(starts):
        writer.write(b"".join(starts[sent : ended + OPEN_STARTS]))
        sent = ended + OPEN_STARTS
        if not (received := await reader.read(1 << 16)):
            raise Failed("the node closed a host's connection")
        *lines, rest = (rest + received).split(b"\n")
        for line in lines:
            if line.startswith(b"A A "):
                writer.write(b"R %s %s done=true\n" % (line.split()[2], line.partition(b" lease=")[2].split()[0]))
            else:
                results["succeeded" if line.startswith(b"R R ") else "skipped" if b" code=done " in line else line.decode()] += 1
    writer.close()
    return results


@dataclass(frozen=True)
class AllJobs(Load):
    """One operation reads the state of all jobs, as their series or as their listing. The time for parsing it doesn't count."""

    count: int
    as_series: bool

    def run(self, system: Running, at: str, seconds: float) -> Done:
        leader, total = system.leader(), Done(0, 0, 0)
        assert isinstance(leader, Node)
        while total.seconds < seconds:
            found, took = series(leader) if self.as_series else listing(leader)
            if found != self.count:
                raise Failed(f"read {found} jobs, expected {self.count}")
            total = Done(total.operations + 1, total.seconds + took, 0)
        return total


def timed(node: Node, path: str) -> tuple[str, float]:
    began = time.monotonic()
    return node.get(path), time.monotonic() - began


def series(node: Node) -> tuple[int, float]:
    text, seconds = timed(node, "/metrics/jobs")
    return text.count("\nkunci_job_last_success_timestamp_seconds{"), seconds


def listing(node: Node) -> tuple[int, float]:
    found, seconds, after = 0, 0.0, ""
    while True:
        text, took = timed(node, f"/jobs?limit=1000{after}")
        page = json.loads(text)
        found, seconds = found + len(page["jobs"]), seconds + took
        if not page.get("next"):
            return found, seconds
        after = f"&after={quote(page['next'], safe='')}"
