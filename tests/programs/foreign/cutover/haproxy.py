"""Runs HAProxy with deploy/proxy/haproxy.cfg, edited as docs/proxies.md tells an operator to."""

import csv
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from room import FOREIGN
from servers import HOST, Server, Target, until

BACKENDS = ("kunci", "locks")
NUMBERS = (1, 2, 3)


class HAProxy(Server):
    """`target` is the file's TCP port, and `http` its HTTP port. Without `ca`, the three nodes have no TLS."""

    def __init__(self, logs: Path, nodes: list[Target], ca: Path | None) -> None:
        super().__init__(logs)
        self.http = Target(HOST, self.port + 1)
        self.config = (FOREIGN.parents[2] / "deploy/proxy/haproxy.cfg").read_text()
        self.replace("bind :6380", f"bind {self.target.address}")
        self.replace("bind :8080", f"bind {self.http.address}")
        # The whole path may be too long for a Unix socket.
        self.replace("/run/haproxy.sock", "unix@haproxy.sock")
        for number, node in zip(NUMBERS, nodes, strict=True):
            self.replace(f"node{number}:7400", node.address)
        if ca:
            self.replace("/etc/kunci/ca.pem", str(ca))
        else:
            self.replace("default-server ssl", "# default-server ssl")

    def replace(self, text: str, replacement: str) -> None:
        assert text in self.config, f"haproxy.cfg doesn't contain {text!r}"
        self.config = self.config.replace(text, replacement)

    def enable(self, line: str) -> None:
        self.replace(f"# {line}\n", f"{line}\n")

    def argv(self) -> list[str]:
        Path(self.data.name, "config").write_text(self.config)
        return ["/usr/sbin/haproxy", "-C", self.data.name, "-n", "1000", "-f", "config"]

    def answers(self) -> bool:
        return bool(self.command("show info"))

    def command(self, line: str) -> str:
        """The answer is empty until HAProxy has started."""
        argv = ["nc", "-U", "haproxy.sock"]
        return subprocess.run(argv, cwd=self.data.name, input=f"{line}\n", capture_output=True, text=True, timeout=30, check=False).stdout

    def statistic(self, backend: str, column: str) -> list[str]:
        """One column of `show stat`, for the three nodes."""
        rows = csv.DictReader(self.command("show stat").splitlines())
        return [row[column] for row in rows if row["# pxname"] == backend and row["svname"].startswith("node")]

    def wait_for_checks(self, *down: int) -> None:
        """Waits until the nodes with these numbers are down, and the others have passed their last check."""
        states = ["DOWN" if number in down else "UP" for number in NUMBERS]
        until(f"the states {states}", lambda: all(self.statistic(backend, "status") == states for backend in BACKENDS), pause=0.1)

    @contextmanager
    def leading_to(self, number: int) -> Iterator[None]:
        """Within this block, all new connections go to one node."""
        others = [f"{backend}/node{other}" for backend in BACKENDS for other in NUMBERS if other != number]
        self.command("; ".join(f"set weight {server} 0" for server in others))
        yield
        self.command("; ".join(f"set weight {server} 1" for server in others))
