"""The recipes of cron.md, kubernetes.md and leader.md, each stopped half-way."""

import json
import os
import re
import signal
import urllib.error
import urllib.request
from pathlib import Path

from halfway import HalfWay
from support import ROOT, block, direct, free_block, until


def typed(page: str, words: str) -> str:
    """The one command of a page's `console` blocks that has these words, without its redirections."""
    lines = (ROOT / "docs/how-to" / page).read_text().splitlines()
    [line] = [line for line in lines if line.startswith("$ ") and words in line]
    return re.split(r" (?:2?>\S+\.log|& a=)", line[2:])[0]


def container(name: str) -> str:
    """The command and the arguments of a container in kubernetes.md."""
    lists = re.findall(r"(?:command|args): \[(.*)\]", block("kubernetes.md", f"- name: {name}\n"))
    return " ".join(lists).replace(",", "").removeprefix("/usr/bin/")


class Jobs(HalfWay):
    def assert_stops(self, line: str, resource: str) -> None:
        """The next holder also shows that a stopped job doesn't keep its resource closed."""
        for stop in self.stops():
            # Each stop costs a job one of its attempts.
            self.cluster.admin(f"kunci open {resource}")
            with self.subTest(stop=stop):
                self.assertEqual(len(self.assert_stops_in_order(stop, self.hold(line), resource)), 1)

    def test_the_crontab(self) -> None:
        self.assert_stops(block("cron.md", "0 5 * * *").split(" report ", 1)[1], "jobs/report")

    def test_the_cronjob(self) -> None:
        self.assert_stops(container("report"), "jobs/report")

    def test_the_init_container(self) -> None:
        self.assert_stops(container("migrate"), "db/shop")

    def test_the_replica_that_works(self) -> None:
        self.assert_stops(container("scheduler"), "scheduler")

    def test_the_program_that_starts_when_it_leads(self) -> None:
        self.assert_stops(typed("leader.md", "exec scheduler --owner a").replace("$program", "job"), "scheduler")


class Sidecars(HalfWay):
    def test_the_hooks_have_run_before_the_next_leader_begins(self) -> None:
        for words in ("elect mailer --owner a", "elect mailer --health-check"):
            for stop in self.stops():
                with self.subTest(words=words, stop=stop):
                    (self.job / "healthy").touch()
                    sidecar = self.hold(typed("leader.md", words).replace(":7510", ":0"))
                    self.until_while_running("it leads", (self.job / "leading").exists, sidecar)
                    successor = self.queue("mailer", "-- test ! -e leading")

                    self.stop(stop, sidecar.process.pid)

                    successor.ends_with(0)
                    sidecar.process.terminate()
                    sidecar.ends_with(0)

    def test_a_slow_hook_ends_although_all_processes_get_term(self) -> None:
        self.begin()
        line = typed("leader.md", "elect mailer --owner a").replace(":7510", ":0")
        slow = "test ! -e leading || { touch stopping; timeout 1h sleep 2 && rm leading; }"
        sidecar = self.hold(line.replace("rm -f leading", slow))
        self.until_while_running("it leads", (self.job / "leading").exists, sidecar)
        successor = self.queue("mailer", "-- test ! -e leading")
        sidecar.process.terminate()
        until("the hook runs", (self.job / "stopping").exists)

        for process in descendants(sidecar.process.pid):
            os.kill(process, signal.SIGTERM)

        successor.ends_with(0)
        self.assertIn("runs again", sidecar.ends_with(0))

    def test_the_next_leader_begins_after_the_time_that_the_program_was_told(self) -> None:
        for stop in self.stops():
            with self.subTest(stop=stop):
                port = free_block()
                sidecar = self.hold(container("elect").replace("7410", str(port)))
                self.until_while_running("it leads", lambda port=port: promised_until(port), sidecar)
                successor = self.queue("mailer", "-- cat /proc/uptime")
                promised = promised_until(port)
                assert promised

                self.stop(stop, sidecar.process.pid)

                self.assertGreater(float(successor.ends_with(0).splitlines()[-1].split()[0]), promised)
                sidecar.process.terminate()
                sidecar.ends_with(0)


def descendants(process: int) -> list[int]:
    children = map(int, Path(f"/proc/{process}/task/{process}/children").read_text().split())
    return [found for child in children for found in (child, *descendants(child))]


def promised_until(port: int) -> float | None:
    """Until which uptime the sidecar says that it leads."""
    asked_at = float(Path("/proc/uptime").read_text().split()[0])
    try:
        with direct.open(urllib.request.Request(f"http://127.0.0.1:{port}/leader")) as answer:
            return asked_at + int(json.load(answer)["remainingMs"]) / 1000
    except urllib.error.HTTPError as refusal:
        refusal.close()
        return None
