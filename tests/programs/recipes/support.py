"""A cluster with TLS and access tokens, the commands of a page, and work that notices when it isn't alone.

Every process that a test starts ends with the test. Tests wait for conditions, and assert nothing about durations.
"""

import contextlib
import itertools
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/bed/python"))

import cluster  # noqa: E402
from servers import HANG_SECONDS, direct, free_block, until  # noqa: E402, F401

# Notes that it has begun, and ends when the test lets it. It fails when it isn't alone.
WORK = """#!/bin/sh
mkdir "{0}/busy" || exit 1
echo "${{KUNCI_OWNER:-unwrapped}} ${{KUNCI_ACCESS_TOKEN:-no-token}}" >>"{0}/begun"
while [ -d "{0}" ] && [ ! -e "{0}/go" ]; do sleep 0.05; done
rmdir "{0}/busy"
"""


def block(page, words):
    """The one fenced block of a page under docs/how-to that has these words."""
    text = (ROOT / "docs/how-to" / page).read_text()
    found = [code for code in re.findall(r"^```\w+\n(.*?)^```$", text, re.M | re.S) if words in code]
    assert len(found) == 1, f"{page} has {len(found)} blocks with {words!r}: expected one"
    return found[0]


class Script:
    """Lines of shell that run in a process group of their own."""

    def __init__(self, lines, directory, variables):
        self.lines = lines
        self.output = tempfile.NamedTemporaryFile("r")
        # No setting of the person who runs this takes part.
        variables = {"PATH": os.environ["PATH"], "HOME": str(directory), **variables}
        with open(self.output.name, "a") as output:
            self.process = subprocess.Popen(
                ["bash", "-ec", lines],
                cwd=directory,
                env=variables,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def said(self):
        return Path(self.output.name).read_text()

    def ends_with(self, code):
        """Waits for that exit code, and gives all output."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(HANG_SECONDS)
        found = self.process.returncode
        assert found == code, f"`{self.lines}` ended with {found}, expected {code}:\n{self.said()}"
        return self.said()

    def kill(self):
        # The number of a process that was waited for may be another's by now.
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def close(self):
        self.kill()
        self.output.close()


class Cluster:
    """Three nodes, and the commands that run beside their certificates."""

    def __init__(self, stack):
        self.stack = stack
        self.directory = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.members = cluster.Cluster(self.directory)
        self.members.secure(self.directory)
        stack.enter_context(self.members)
        self.variables = {"KUNCI_ENDPOINTS": self.members.endpoints, "KUNCI_CA_FILE": f"{self.directory}/ca.pem"}

    def start(self, lines, **variables):
        script = Script(lines, self.directory, {**self.variables, **variables})
        self.stack.callback(script.close)
        return script

    def admin(self, lines, **variables):
        """Runs lines as the administrator, and gives their output."""
        return self.start(lines, KUNCI_ACCESS_TOKEN_FILE="admin.token", **variables).ends_with(0)

    def secret(self, name):
        return (self.directory / f"{name}.token").read_text().strip()

    def status(self, resource):
        return json.loads(until("the status", lambda: self.members.nodes[0].get("/locks/" + resource.replace("/", "%2F"))))


class Case(unittest.TestCase):
    """A test with the one cluster, a directory of its own, and work to do under a lock."""

    cluster: Cluster

    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        self.numbers = itertools.count()

    def checkout(self, files):
        """A directory with these files, and with the work as `deploy.sh`."""
        directory = self.directory / f"checkout-{next(self.numbers)}"
        for name, text in {"deploy.sh": WORK.format(self.directory), **files}.items():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_text(text)
        (directory / "deploy.sh").chmod(0o755)
        return directory

    def start(self, lines, directory, **variables):
        script = Script(lines, directory, variables)
        self.addCleanup(script.close)
        return script

    def begun(self):
        """One line for each time that the work has begun."""
        path = self.directory / "begun"
        return path.read_text().splitlines() if path.exists() else []

    def let_work_end(self):
        (self.directory / "go").touch()

    def until_while_running(self, what, look, *scripts):
        def look_or_fail():
            for script in scripts:
                assert script.process.poll() is None, f"`{script.lines}` ended before {what}:\n{script.said()}"
            return look()

        return until(what, look_or_fail)
