"""Stops a holder half-way, by TERM or by a lost lock, while the next holder waits."""

import contextlib
import os
import shutil
import signal
import socket
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

from support import Case, Script, until

Stop = Literal["TERM", "loss"]
STOPS: tuple[Stop, ...] = ("TERM", "loss")
# In place of a recipe's own times, so that a loss comes soon.
TIMES = "--ttl 8s --grace 3s"


class Link:
    """A port that leads to a node until `cut` is set. From then on it drops all data, as a broken network does."""

    def __init__(self, node: str) -> None:
        host, port = node.rsplit(":", 1)
        self.node, self.cut = (host, int(port)), threading.Event()
        self.listener = socket.create_server((host, 0))
        # Over HTTP a client learns no other address.
        self.endpoint = f"https://{host}:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], socket.create_connection(self.node)
                for ends in ((near, far), (far, near)):
                    threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        with contextlib.suppress(OSError), source:
            while data := source.recv(65536):
                if not self.cut.is_set():
                    sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def wrapper_of(process: int) -> int:
    """The nearest `kunci` among the ancestors of a process."""
    while (stat := Path(f"/proc/{process}/stat").read_text()).split()[1] != "(kunci)":
        process = int(stat.rsplit(") ", 1)[1].split()[1])
    return process


def with_short_times(line: str) -> str:
    for times in (" --ttl 5m --grace 1m", " --ttl=15s"):
        line = line.replace(times, "")
    return line.replace("kunci exec ", f"kunci exec {TIMES} ").replace("kunci elect ", f"kunci elect {TIMES} ")


class HalfWay(Case):
    """A test whose holder reaches the cluster through a link. Its programs are `job.py` under other names."""

    link: Link
    job: Path

    def begin(self) -> None:
        """Makes a new link, and a new directory for the job."""
        self.link = Link(self.cluster.members.nodes[0].address)
        self.addCleanup(self.link.close)
        self.job = self.checkout({"busy": ""})
        for name in ("job", "deploy.sh", "send-report", "migrate", "run-scheduler"):
            shutil.copy(Path(__file__).with_name("job.py"), self.job / name)
        # The job may run as another user.
        self.directory.chmod(0o755)
        self.job.chmod(0o777)

    def stops(self) -> Iterator[Stop]:
        for stop in STOPS:
            self.begin()
            yield stop

    def variables(self) -> dict[str, str]:
        return {
            **self.cluster.variables,
            "KUNCI_ENDPOINTS": self.link.endpoint,
            "KUNCI_ACCESS_TOKEN": self.cluster.secret("admin"),
            "JOB": str(self.job),
            "PATH": f"{self.job}:{os.environ['PATH']}",
        }

    def hold(self, line: str, **variables: str) -> Script:
        """Starts a recipe's line. The script's process is `kunci`."""
        return self.start("exec " + with_short_times(line), self.job, **{**self.variables(), **variables})

    def job_process(self, *scripts: Script) -> int:
        file = self.job / "pid"
        return int(self.until_while_running("the job has begun", lambda: file.exists() and file.read_text(), *scripts))

    def queue(self, resource: str, command: str = "-- flock --nonblock busy true", **variables: str) -> Script:
        """The next holder, once it waits. `command` may begin with options. By default it fails if the job still runs."""
        variables = {**self.variables(), **self.cluster.variables, **variables}
        successor = self.start(f"kunci exec {resource} {command}", self.job, **variables)
        self.until_while_running("the next holder waits", lambda: self.cluster.status(resource)["queueLength"], successor)
        return successor

    def stop(self, stop: Stop, wrapper: int) -> None:
        if stop == "TERM":
            os.kill(wrapper, signal.SIGTERM)
        else:
            self.link.cut.set()

    def assert_stops_in_order(self, stop: Stop, holder: Script, resource: str) -> list[str]:
        """Stops the job, which must clean up before the next holder begins. Returns the signals that the job has got."""
        wrapper = wrapper_of(self.job_process(holder))
        successor = self.queue(resource)
        self.stop(stop, wrapper)
        successor.ends_with(0)
        until("the holder has ended", lambda: holder.process.poll() is not None)
        self.assertTrue((self.job / "cleaned").exists(), holder.said())
        if holder.process.pid == wrapper:
            self.assertEqual(holder.process.returncode == 76, stop == "loss", holder.said())
        return (self.job / "cleaned").read_text().splitlines()
