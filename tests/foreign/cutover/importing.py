"""Runs `kunci import`, and HAProxy as docs/moving.md configures it."""

import os
import re
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from room import FOREIGN
from servers import HOST, Etcd, Redis, Server, ZooKeeper
from suite import Target

PROGRAM = os.environ["KUNCI_BIN"]
LOGS = Path(os.environ["FOREIGN_RESULTS"]).parent
# A follower.
KUNCI = Target(os.environ["FOREIGN_HOST"], int(os.environ["FOREIGN_PORT"]))
SERVERS: dict[str, Callable[[Path], Server]] = {"redis": Redis, "etcd": Etcd, "zookeeper": ZooKeeper}
# For an old server that no program uses.
AT_ONCE = ["--switch", "true", "--watch", "100ms", "--quiet-for", "100ms"]


def run(*argv: object, code: int = 0) -> str:
    """Returns all its output."""
    env = {**os.environ, "KUNCI_ENDPOINTS": KUNCI.address}
    done = subprocess.run([*map(str, argv)], env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180, check=False)
    assert done.returncode == code, done.stderr + done.stdout
    return done.stderr + done.stdout


def etcdctl(target: Target, *arguments: object) -> str:
    return run("etcdctl", "--endpoints", target.address, *arguments)


def background(stack: ExitStack, *argv: object) -> None:
    process = stack.enter_context(subprocess.Popen([*map(str, argv)], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL))
    stack.callback(process.kill)


def of_page(pattern: str) -> str:
    return str(re.findall(pattern, (FOREIGN.parents[1] / "docs/moving.md").read_text(), re.DOTALL)[0])


class Import:
    """An old server, and the command that imports a prefix from it."""

    def __init__(self, stack: ExitStack, system: str, prefix: str, server: Server | None = None) -> None:
        self.old: Target = stack.enter_context(server or SERVERS[system](LOGS)).target
        self.argv = [PROGRAM, "import", system, "--from", self.old.address, "--prefix", prefix]

    def __call__(self, *options: object, code: int = 0) -> str:
        return run(*self.argv, *options, code=code)

    def kill_at(self, step: int, *options: str) -> None:
        argv = [*self.argv, *options, "--endpoints", KUNCI.address]
        with subprocess.Popen(argv, stderr=subprocess.PIPE, text=True, process_group=0) as process:
            assert process.stderr and any(f"{step}/7" in line for line in process.stderr)
            # Into the copy.
            time.sleep(0.05 if step == 6 else 0)
            os.killpg(process.pid, signal.SIGKILL)


class Proxy(Server):
    def __init__(self, old: Target) -> None:
        super().__init__(LOGS)
        self.config = of_page(r"```haproxy\n(.*?)```").replace("old:6379", old.address).replace("node1:7400", KUNCI.address)
        self.config = self.config.replace(":6380", self.target.address).replace("/run/haproxy.sock", "unix@haproxy.sock")
        self.switch = f"cd {self.data.name} && " + of_page(r"SWITCH='(.*?)'").replace("/run/", "")

    def start(self) -> None:
        Path(self.data.name, "config").write_text(self.config)
        self.spawn(["/usr/sbin/haproxy", "-C", self.data.name, "-n", "1000", "-f", "config"])
        self.wait_for(self.answers)

    def answers(self) -> bool:
        with socket.create_connection((HOST, self.port)):
            return True
