"""Runs `kunci import`, and HAProxy as docs/moving.md configures it."""

import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

from haproxy import HAProxy
from room import FOREIGN
from servers import HOST, Etcd, Redis, Server, Target, ZooKeeper

PROGRAM = os.environ["KUNCI_BIN"]
LOGS = Path(os.environ["FOREIGN_RESULTS"]).parent
# A follower.
KUNCI = Target(os.environ["FOREIGN_HOST"], int(os.environ["FOREIGN_PORT"]))
PORTS = [int(address.split(":")[1]) for address in os.environ["FOREIGN_REDLOCK_ADDRESSES"].split(",")]
NODES = [KUNCI, *(Target(HOST, port) for port in PORTS if port != KUNCI.port)]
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


def repeatedly(stack: ExitStack, call: Callable[[], object], pause: float = 0.05) -> None:
    """Repeats a call in a thread, whatever its errors."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.wait(pause):
            with suppress(Exception):
                call()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    stack.callback(thread.join, 5)
    stack.callback(stop.set)


def kazoo(stack: ExitStack, target: Target, **options: object) -> Any:
    # Patroni's suite has no kazoo.
    from kazoo.client import KazooClient

    client = KazooClient(target.address, **options)
    client.start()
    stack.callback(client.stop)
    return client


def of_page(pattern: str) -> str:
    return str(re.findall(pattern, (FOREIGN.parents[2] / "docs/moving.md").read_text(), re.DOTALL)[0])


class Import:
    """An old server, and the command that imports a prefix from it."""

    def __init__(self, stack: ExitStack, system: str, prefix: str, server: Server | None = None) -> None:
        self.old: Target = stack.enter_context(server or SERVERS[system](LOGS)).target
        self.argv = [PROGRAM, "import", system, "--from", self.old.address, "--prefix", prefix]

    def __call__(self, *options: object, code: int = 0) -> str:
        return run(*self.argv, *options, code=code)

    def answer(self, *options: str, code: int = 0) -> str:
        """Returns only its standard output."""
        return run("sh", "-c", 'exec "$@" 2>/dev/null', "sh", *self.argv, *options, code=code)

    @contextmanager
    def until_step(self, step: int, *options: str) -> Iterator["subprocess.Popen[str]"]:
        """Starts the command, and waits until it announces a step."""
        argv, pipe = ["env", "--default-signal=INT", *self.argv, *options, "--endpoints", KUNCI.address], subprocess.PIPE
        with subprocess.Popen(argv, stdin=pipe, stdout=pipe, stderr=pipe, text=True, process_group=0) as process:
            try:
                assert process.stderr and any(f"{step}/7" in line for line in process.stderr)
                yield process
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)

    def kill_at(self, step: int, *options: str) -> None:
        with self.until_step(step, *options):
            # Into the copy.
            time.sleep(0.05 if step == 6 else 0)


class Proxy(HAProxy):
    """Leads to the old server until it is switched."""

    def __init__(self, old: Target, nodes: list[Target] | None = None, ca: Path | None = None) -> None:
        super().__init__(LOGS, ((nodes or NODES) * 3)[:3], ca)
        self.enable(of_page(r"```haproxy\n(.*?)\n```"))
        self.replace("old:6379", old.address)
        commands = (of_page(f"{name}='(.*?)'").replace("/run/", "") for name in ("SWITCH", "BACK"))
        self.switch, self.back = (f"cd {self.data.name} && {command}" for command in commands)
        # The shared cluster has the finished imports of other tests, whose programs use other addresses.
        self.both_ways = ["--switch", self.switch, "--switch-back", self.back, "--allow-switch-back"]

    def probe(self, system: str, name: str) -> str:
        """A command that reads a name through the proxy."""
        exists = f"from kazoo.client import KazooClient as K; k = K('{self.target.address}'); k.start(3); k.exists('{name}'); k.stop()"
        return {
            "redis": f"redis-cli -e -p {self.port} GET {name}",
            "etcd": f"etcdctl --endpoints {self.target.address} get {name}",
            "zookeeper": f'{sys.executable} -c "{exists}" 2>/dev/null',
        }[system]
