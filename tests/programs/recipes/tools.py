"""The tools that people put around a job, under `kunci exec`. The job gets one signal, and cleans up before the lock passes on."""

import os
import pty
import subprocess

from halfway import HalfWay, with_short_times
from support import HANG_SECONDS

FILES = {"Makefile": "all:\n\tjob\n", "package.json": '{"scripts": {"job": "job"}}'}
LINES = [
    "timeout 1h job",
    "timeout 1h sh -c 'job; echo done'",
    "make",
    "xargs job",
    "flock file job",
    "nice job",
    "npm run --no-update-notifier job",
    "sh -c 'job; echo done'",
    "bash -c 'trap \"echo stopped\" TERM INT; job; echo done'",
]
SU = "su nobody --shell /bin/sh -c '$JOB/job; echo done'"
AS_ROOT = [SU, f"timeout 1h {SU}", "sudo --user nobody $JOB/job $JOB"]


class Tools(HalfWay):
    def lines(self) -> list[str]:
        self.assertEqual(os.getuid(), 0, "su and sudo need root")
        return LINES + AS_ROOT

    def begin(self) -> None:
        super().begin()
        for name, text in FILES.items():
            (self.job / name).write_text(text)

    def test_term_and_a_lost_lock(self) -> None:
        for line in self.lines():
            for stop in self.stops():
                with self.subTest(line=line, stop=stop):
                    holder = self.hold(f"kunci exec tools -- {line}")
                    signals = self.assert_stops_in_order(stop, holder, "tools")
                    # `timeout` signals its child, and then its whole group.
                    self.assertEqual(len(set(signals) if line == LINES[0] else signals), 1, signals)

    def test_ctrl_c(self) -> None:
        for line in self.lines():
            self.begin()
            with self.subTest(line=line):
                keys, terminal = pty.openpty()
                self.addCleanup(os.close, keys)
                # `xargs` reads its input to the end first.
                typed = with_short_times(f"exec kunci exec tools -- {line}") + (" </dev/null" if "xargs" in line else "")
                argv = ["setsid", "--ctty", "env", "--default-signal", "sh", "-c", typed]
                variables = {**self.variables(), "HOME": str(self.job)}
                holder = subprocess.Popen(argv, cwd=self.job, env=variables, stdin=terminal, stdout=terminal, stderr=terminal)
                os.close(terminal)
                self.addCleanup(holder.kill)
                self.job_process()
                successor = self.queue("tools")

                os.write(keys, b"\x03")

                successor.ends_with(0)
                holder.wait(HANG_SECONDS)
                signals = (self.job / "cleaned").read_text().splitlines()
                # `timeout` repeats the signal that its group has got.
                kinds = {found.split()[0] for found in signals}
                self.assertEqual(len(kinds if line.startswith("timeout") else signals), 1, signals)

    def test_the_job_of_su_ends_when_timeout_gives_up(self) -> None:
        self.begin()
        holder = self.hold(f"kunci exec tools -- timeout 5 {SU}")
        self.job_process(holder)

        self.queue("tools").ends_with(0)

        holder.ends_with(124)
        self.assertTrue((self.job / "cleaned").exists())
