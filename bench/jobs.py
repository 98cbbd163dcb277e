"""Measures how fast a cluster decides many jobs that fall due at once, and whether another holder notices.

Each host starts every job over the native protocol, and reports a success as soon as it gets a run. Meanwhile another process renews a
lock. It needs an idle machine, and an optimised kunci on the PATH or in KUNCI_BIN. The nodes' data is below the current directory, which
should be on a disk.
"""

import argparse
import asyncio
import socket
import sys
import time
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/bed/python"))

from cluster import Cluster
from servers import BENCHMARK, Failed

Address = tuple[str, int]

RENEW_EVERY_S = 0.005
# How long the renewals are measured before the jobs fall due.
QUIET_S = 2


@dataclass
class Period:
    """The starts of one period, and what came of them."""

    number: int
    seconds: int
    runs: Counter[bytes] = field(default_factory=Counter)
    repeated: int = 0

    def start(self, job: bytes, host: int) -> bytes:
        return b"A %s 30 0 req=%d-%s owner=host-%d every=%d\n" % (job, self.number, job, host, self.seconds)


def value_of(name: bytes, answer: bytes) -> bytes:
    return answer.split(b" %s=" % name)[1].split()[0]


async def run_host(leader: Address, period: Period, host: int, starts: list[bytes], due: float) -> None:
    """Sends all starts when they are due, and returns once each job is done."""
    # A node stops reading a connection with thousands of standbys, so the releases have their own.
    start_answers, to_start = await asyncio.open_connection(*leader)
    release_answers, to_release = await asyncio.open_connection(*leader)
    releases: dict[bytes, bytes] = {}
    left, all_done = len(starts), asyncio.get_running_loop().create_future()

    def take(answer: bytes) -> None:
        nonlocal left
        result, operation, job, rest = answer.split(b" ", 3)
        if result == b"R" or rest.startswith(b"code=done "):
            left -= 1
        elif result == b"A":
            period.runs[job] += 1
            releases[job] = b"R %s %s done=true\n" % (job, value_of(b"lease", answer))
            to_release.write(releases[job])
        elif rest.startswith(b"code=overloaded "):
            period.repeated += 1
            writer, line = (to_start, period.start(job, host)) if operation == b"A" else (to_release, releases[job])
            asyncio.get_running_loop().call_later(int(value_of(b"retry_ms", answer)) / 1000, writer.write, line)
        else:
            raise Failed(f"the leader answered {answer.decode()!r}: expected a grant, a release or `done`")

    async def read(answers: asyncio.StreamReader) -> None:
        unread = b""
        while data := await answers.read(1 << 16):
            *lines, unread = (unread + data).split(b"\n")
            for line in lines:
                take(line)
            if not left and not all_done.done():
                all_done.set_result(None)
        raise Failed("the leader has closed a connection")

    await asyncio.sleep(due - time.monotonic())
    to_start.writelines(starts)
    readers = [asyncio.create_task(read(answers)) for answers in (start_answers, release_answers)]
    for ended in (await asyncio.wait([all_done, *readers], return_when=asyncio.FIRST_COMPLETED))[0]:
        ended.result()
    for reader in readers:
        reader.cancel()
    to_start.close()
    to_release.close()


def renew(leader: Address, name: str, until: float) -> list[tuple[float, float]]:
    """Renews a lock again and again. Returns when each renewal was sent, and how long it took."""
    with socket.create_connection(leader) as connection, connection.makefile("rb") as answers:
        connection.sendall(f"A {name} 30 try\n".encode())
        line = b"N %s %s\n" % (name.encode(), value_of(b"lease", answers.readline()))
        renewals = []
        while (sent := time.monotonic()) < until:
            connection.sendall(line)
            if not (answer := answers.readline()).startswith(b"N "):
                raise Failed(f"a renewal was answered {answer.decode()!r}")
            renewals.append((sent, time.monotonic() - sent))
            time.sleep(RENEW_EVERY_S)
        return renewals


def percentiles(latencies: list[float]) -> str:
    ordered = sorted(latencies)
    return " / ".join(f"{1000 * ordered[int(share * (len(ordered) - 1))]:.1f}" for share in (0.5, 0.99, 1)) if ordered else "none"


async def measure(leader: Address, options: argparse.Namespace, other_process: ProcessPoolExecutor) -> None:
    jobs = [b"jobs/%d" % number for number in range(options.jobs)]
    first_due = time.monotonic() + 2 * QUIET_S
    print("| period | all decided after | starts repeated | renewals before, ms: p50 / p99 / max | renewals meanwhile |")
    print("| ---: | ---: | ---: | ---: | ---: |")
    for number in range(options.periods):
        period, due = Period(number, options.every), first_due + number * options.every
        renewing = other_process.submit(renew, leader, f"other/{number}", due + options.every - 2 * QUIET_S)
        starts = [[period.start(job, host) for job in jobs] for host in range(options.hosts)]
        await asyncio.gather(*(run_host(leader, period, host, own, due) for host, own in enumerate(starts)))
        took, renewals = time.monotonic() - due, renewing.result()
        if took > options.every - 2 * QUIET_S:
            raise Failed(f"the jobs took {took:.1f} s, which leaves no quiet time in a period of {options.every} s: raise --every")
        if period.runs != Counter(jobs):
            raise Failed(f"{len(period.runs)} jobs had {period.runs.total()} runs: expected one for each of {len(jobs)}")
        before = [latency for sent, latency in renewals if due - QUIET_S <= sent and sent + latency < due]
        meanwhile = [latency for sent, latency in renewals if due <= sent + latency and sent < due + took]
        print(f"| {number + 1} | {took:.2f} s | {period.repeated} | {percentiles(before)} | {percentiles(meanwhile)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--jobs", type=int, default=10_000, help="how many jobs fall due at once (10000)")
    parser.add_argument("--hosts", type=int, default=20, help="how many hosts start each job (20)")
    parser.add_argument("--nodes", type=int, default=3, help="the size of the cluster (3)")
    parser.add_argument("--every", type=int, default=20, help="the jobs' period in seconds (20)")
    parser.add_argument("--periods", type=int, default=3, help="how many periods are measured; the first one creates the jobs (3)")
    options = parser.parse_args()
    with (
        TemporaryDirectory(prefix="bench-jobs.", dir=Path.cwd()) as name,
        Cluster(Path(name), "--log-level=error", profile=BENCHMARK, size=options.nodes) as cluster,
        ProcessPoolExecutor(1) as other_process,
    ):
        leader = cluster.leader()
        asyncio.run(measure((leader.target.host, leader.port), options, other_process))


if __name__ == "__main__":
    main()
