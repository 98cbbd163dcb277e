"""Real nodes on free ports, and the command line."""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from support import LONG, until

PROGRAM = os.environ.get("KUNCI_BIN", "kunci")


class Node(NamedTuple):
    endpoint: str
    peer: str
    process: subprocess.Popen[bytes]


def run_kunci(directory: Path, command: str) -> None:
    subprocess.run([PROGRAM, *command.split()], cwd=directory, check=True, timeout=LONG)


@contextmanager
def serve(directory: Path, flags: str = "") -> Iterator[Node]:
    directory.mkdir(exist_ok=True)
    command, log = f"server --listen 127.0.0.1:0 --peer 127.0.0.1:0 {flags}", directory / "log"
    with (
        log.open("w") as stderr,
        subprocess.Popen([PROGRAM, *command.split()], cwd=directory, stderr=stderr) as process,
    ):
        try:
            until(lambda: re.search("serving clients on|it waits", log.read_text()))
            endpoint, peer = re.findall(r"clients on (\S+),.* members at (\S+),", log.read_text())[
                0
            ]
            yield Node(endpoint, peer, process)
        finally:
            process.kill()
