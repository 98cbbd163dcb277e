"""Runs one suite against a server, and reports on many. Never starts a server."""

from __future__ import annotations

import importlib.util
import json
import os
import signal
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

import outcomes as results
from outcomes import EXCEPTED, FAILED, PASSED, SKIPPED, Excepted, Outcome, Wrong
from room import BED, FOREIGN, HARNESS, Room
from servers import ENDS_WITH_US, Failed, Target
from suite import Run, Suite

# The limit for a suite that hangs. The longest one takes a fraction of it on a busy machine.
SUITE_SECONDS_MAX = 1500


def load(family: str, file: str = "suites") -> list[Suite]:
    spec = importlib.util.spec_from_file_location(f"{family}_{file}", FOREIGN / family / f"{file}.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module.SUITES


def choose(suites: list[Suite], names: list[str]) -> list[Suite]:
    if not names:
        return [suite for suite in suites if not suite.on_request]
    known = {suite.name: suite for suite in suites}
    for name in names:
        if name not in known:
            raise Wrong(f"no suite {name!r}: there are {', '.join(known)}")
    return [known[name] for name in names]


@dataclass
class Row:
    """A suite's line: its outcomes, or why there are none."""

    name: str
    outcomes: list[Outcome]
    seconds: float = 0
    left_out: str | None = None
    log: Path | None = None

    def count(self, outcome: str) -> int:
        return sum(1 for found in self.outcomes if found.outcome == outcome)

    def line(self) -> str:
        if self.left_out:
            return f"{self.name}: {self.left_out}"
        counts = [f"{self.count(outcome)} {outcome}" for outcome in (PASSED, FAILED, SKIPPED)]
        if self.count(EXCEPTED):
            counts.append(f"{self.count(EXCEPTED)} excepted")
        return f"{self.name}: {', '.join(counts)} in {self.seconds:.1f} s"


def install(room: Room, suite: Suite, target: Target) -> Run | Row:
    """The command of a suite whose client is installed now, or the row that says why it isn't."""
    missing = [program for program in suite.needs if not room.has(program)]
    obstacle = f"needs {', '.join(missing)}" if missing else suite.obstacle(room)
    if obstacle and suite.optional:
        return Row(suite.name, [], left_out=f"left out: {obstacle}")
    try:
        if obstacle:
            raise Failed(obstacle)
        return suite.run(room, target)
    except Failed as failure:
        return Row(suite.name, [Outcome("installation", FAILED, str(failure))])


def install_only(room: Room, suite: Suite) -> Row:
    began = time.monotonic()
    found = install(room, suite, Target("127.0.0.1", 0))
    return found if isinstance(found, Row) else Row(suite.name, [], left_out=f"installed in {time.monotonic() - began:.0f} s")


def run(room: Room, suite: Suite, target: Target, exceptions: list[Excepted], logs: Path) -> Row:
    command = install(room, suite, target)
    if isinstance(command, Row):
        return command
    log_file, results_file = logs / f"{suite.name}.log", logs / f"{suite.name}.jsonl"
    began = time.monotonic()
    trouble = execute(command, target, log_file, results_file)
    seconds = time.monotonic() - began
    found = results.read(results_file)
    if trouble and not any(outcome.outcome == FAILED for outcome in found):
        found.append(Outcome("suite", FAILED, trouble))
    results.apply_exceptions(suite.name, found, exceptions)
    # After the exceptions, so that a pattern of `*` can't hide a suite that ended early.
    if (reported := len(results.read(results_file))) != suite.tests:
        found.append(Outcome("suite", FAILED, f"{reported} tests reported where {suite.tests} were expected"))
    return Row(suite.name, found, seconds, log=log_file)


def execute(command: Run, target: Target, log_file: Path, results_file: Path) -> str | None:
    """Runs the command in a process group of its own; says what was wrong with it, if anything was."""
    env = {
        **os.environ,
        "PYTHONDONTWRITEBYTECODE": "1",
        "FOREIGN_RESULTS": str(results_file),
        "FOREIGN_HOST": target.host,
        "FOREIGN_PORT": str(target.port),
        **({"FOREIGN_REDLOCK_ADDRESSES": ",".join(target.redlock)} if target.redlock else {}),
        **command.env,
        "PYTHONPATH": os.pathsep.join(map(str, [HARNESS, BED, *command.modules])),
    }
    with open(log_file, "wb") as log:
        process = subprocess.Popen(
            [*ENDS_WITH_US, *command.argv],
            cwd=command.cwd,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=subprocess.STDOUT,
            process_group=0,
        )
        try:
            status = process.wait(timeout=SUITE_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            return f"stopped after {SUITE_SECONDS_MAX} s"
        finally:
            try:
                os.killpg(process.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            process.wait()
    return None if status == 0 else f"ended with {status}"


def report(rows: list[Row], seconds: float, logs: Path) -> int:
    """Prints the failures and the sum, keeps all outcomes in `logs`, and gives the exit code."""
    failed = [(row, found) for row in rows for found in row.outcomes if found.outcome == FAILED]
    for row, found in failed:
        detail = found.detail.strip()
        shown = detail if found.test == "installation" else detail.partition("\n")[0][:300]
        print(f"  failed: {row.name}: {found.test}: {shown}")
    for log in dict.fromkeys(row.log for row, _ in failed if row.log):
        print(f"  log: {log}")
    totals = [f"{sum(row.count(outcome) for row in rows)} {outcome}" for outcome in (PASSED, FAILED, SKIPPED, EXCEPTED)]
    print(f"all: {', '.join(totals)} in {seconds:.0f} s")
    record = {
        row.name: {
            "left_out": row.left_out,
            "seconds": round(row.seconds, 1),
            "outcomes": [vars(outcome) for outcome in row.outcomes],
        }
        for row in rows
    }
    (logs / "results.json").write_text(json.dumps(record, indent=1, ensure_ascii=False))
    return 1 if failed else 0
