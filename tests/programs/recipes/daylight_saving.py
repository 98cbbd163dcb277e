"""Debian's cron starts jobs on two hosts, through both nights in which New York changes its clocks.

libfaketime gives the daemons, the node and `kunci exec` one false wall clock, and leaves their monotonic clocks alone. It also shortens
the daemons' sleep. The clock moves on by a minute as soon as both daemons have done their work, so the machine's speed doesn't matter.
"""

import json
import os
import subprocess
import tempfile
import unittest
from collections import Counter
from datetime import datetime, timedelta
from functools import partial
from pathlib import Path
from zoneinfo import ZoneInfo

from support import Script, cluster, until

ZONE = ZoneInfo("America/New_York")
LINES = ["30 2 * * *", "30 1 * * *", "0 */6 * * *", "30 * * * *", "*/20 1 * * *", "*/20 2 * * *", "15 0-23 * * *", "0 2,3 * * *"]
MINUTES = 8 * 60 + 10
FALSE_CLOCK = {
    "LD_PRELOAD": "/usr/$LIB/faketime/libfaketimeMT.so.1",
    "FAKETIME_FMT": "%s",
    "FAKETIME_NO_CACHE": "1",
    "FAKETIME_DONT_FAKE_MONOTONIC": "1",
}
# The daemon sees only the crontab and the zone of its host's directory.
DAEMON = """exec setpriv --pdeathsig KILL unshare --mount sh -ec '
    mount -t overlay -o lowerdir=$PWD/etc:/etc overlay /etc
    for directory in /etc/cron.d /var/spool /run; do mount -t tmpfs -o mode=755 tmpfs $directory; done
    mkdir -p /var/spool/cron/crontabs
    exec env $FALSE_CLOCK FAKETIME_TIMESTAMP_FILE=$PWD/../fast-clock ../usr/sbin/cron -f'
"""
# Notes each firing with its exit code, and each success with its scheduled time.
START = """now=$(date --iso-8601=seconds)
"$PROGRAM" exec "jobs/$2" --cron "$1" -- sh -c 'echo "$0 at $KUNCI_SCHEDULED_AT" >>../successes' "$1" 2>>../errors
echo "$1 at $now exit $?" >>firings
"""


class Host:
    """One cron daemon with a crontab of all `LINES`."""

    def __init__(self, directory: Path, variables: dict[str, str]) -> None:
        self.directory = directory
        # cron treats lines with and without a star in the time differently, so each kind notes its minutes. It starts the lines of one
        # minute from the last to the first.
        crontab = [f"{name}={value}" for name, value in {**variables, "HOME": directory, "MAILTO": '""'}.items()]
        crontab += ["* * * * * root echo >>starred", "0-59 0-23 * * * root echo >>fixed"]
        crontab += [f"{line} root sh ../start '{line}' {number}" for number, line in enumerate(LINES)]
        for name in ("cron.d", "pam.d"):
            (directory / "etc" / name).mkdir(parents=True)
        (directory / "etc/crontab").write_text("\n".join([*crontab, ""]))
        (directory / "etc/crontab").chmod(0o644)
        (directory / "etc/pam.d/cron").write_text("".join(f"{kind} required pam_permit.so\n" for kind in ("auth", "account", "session")))
        (directory / "etc/localtime").symlink_to(f"/usr/share/zoneinfo/{ZONE.key}")
        false_clock = " ".join(f"{name}={value}" for name, value in FALSE_CLOCK.items())
        self.daemon = Script(DAEMON, directory, {"FALSE_CLOCK": false_clock})

    def process(self, name: str) -> str:
        assert self.daemon.process.poll() is None, f"cron has ended:\n{self.daemon.said()}"
        pid = self.daemon.process.pid
        return Path(f"/proc/{pid}/task/{pid}/{name}").read_text()

    def is_asleep(self) -> bool:
        return "(cron) S" in self.process("stat")

    def has_done(self, starred: int, fixed: int) -> bool:
        minutes = [(self.directory / name).stat().st_size for name in ("starred", "fixed")]
        return minutes == [starred, fixed] and not self.process("children")


class DaylightSaving(unittest.TestCase):
    def setUp(self) -> None:
        self.assertEqual(os.getuid(), 0, "cron and its mounts need root")
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # Installing the package would start the machine's own daemon.
        unpack = "apt-get download 'cron=3.0pl1-*' && dpkg-deb --extract cron_*.deb ."
        subprocess.run(unpack, shell=True, cwd=self.directory, check=True, capture_output=True)
        (self.directory / "start").write_text(START)

    def set_clock(self, now: datetime) -> None:
        for name, speed in (("clock", ""), ("fast-clock", " x3000")):
            (self.directory / "next").write_text(f"{now.timestamp():.0f}{speed}\n")
            (self.directory / "next").replace(self.directory / name)

    def run_night(self, evening: str) -> set[str]:
        """Checks that each firing has one success, and that no job ever needs attention. Returns the firings."""
        first = datetime.fromisoformat(evening).replace(tzinfo=ZONE)
        self.set_clock(first)
        variables = {**FALSE_CLOCK, "FAKETIME_TIMESTAMP_FILE": f"{self.directory}/clock"}
        profile = cluster.Profile(True, {**cluster.TEST.variables, **variables, "TZ": "UTC"})
        node = self.enterContext(cluster.Node(self.directory, profile=profile))
        variables |= {"KUNCI_ENDPOINTS": node.address, "PROGRAM": cluster.program()}
        hosts = [Host(self.directory / name, variables) for name in ("a", "b")]
        for host in hosts:
            self.addCleanup(host.daemon.close)
        for host in hosts:
            until("cron has started", host.is_asleep)

        fixed = 0
        for minute in range(1, MINUTES + 1):
            now = datetime.fromtimestamp(first.timestamp() + 60 * minute, ZONE)
            # This difference is in local time. A line without a star makes up for skipped minutes, and repeats none.
            fixed = max(fixed, (now - first) // timedelta(minutes=1))
            self.set_clock(now)
            for host in hosts:
                until(f"cron has done its work of {now}", partial(host.has_done, minute, fixed), pause=0.005)
            self.assertEqual(json.loads(node.get("/jobs?attention=true"))["jobs"], [], now)

        starts = [line.split(" exit ") for host in hosts for line in (host.directory / "firings").read_text().splitlines()]
        firings = {firing for firing, _ in starts}
        self.assertEqual({code for _, code in starts}, {"0"}, (self.directory / "errors").read_text())
        self.assertEqual(Counter((self.directory / "successes").read_text().splitlines()), Counter(firings))
        print(f"{len(starts)} starts for {len(firings)} firings, each with one success")
        return firings

    def test_the_night_that_skips_an_hour(self) -> None:
        firings = self.run_night("2027-03-13 23:55")

        self.assertLess({"30 2 * * * at 2027-03-14T03:00:00-04:00", "0 */6 * * * at 2027-03-14T06:00:00-04:00"}, firings)

    def test_the_night_that_repeats_an_hour(self) -> None:
        firings = self.run_night("2027-11-06 23:55")

        self.assertLess({"30 * * * * at 2027-11-07T01:30:00-04:00", "30 * * * * at 2027-11-07T01:30:00-05:00"}, firings)
