"""Starts the programs that the tests need. Databases listen only on sockets in a new directory."""

import os
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from support import LONG, until


@contextmanager
def running(*command: str | Path, **options: Any) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program during a block, and then kills it with its children."""
    with subprocess.Popen(command, process_group=0, **options) as process:
        try:
            yield process
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


@contextmanager
def redis() -> Iterator[Path]:
    with TemporaryDirectory() as folder:
        sock = Path(folder, "socket")
        with running("redis-server", "--port", "0", "--unixsocket", sock, cwd=folder):
            until(sock.exists)
            yield sock


@contextmanager
def postgres() -> Iterator[dict[str, str]]:
    """Yields the variables with which libpq finds the server."""
    found = shutil.which("pg_ctl") or max(
        Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=None
    )
    assert found, "found no pg_ctl: install PostgreSQL"
    # PostgreSQL doesn't run as root.
    user = "nobody" if os.geteuid() == 0 else None
    with TemporaryDirectory() as folder:

        def control(*arguments: str) -> None:
            command = [found, "--pgdata", "data", *arguments]
            subprocess.run(command, cwd=folder, user=user, check=True, timeout=2 * LONG)

        if user:
            shutil.chown(folder, user)
        control("init", "-o", "-A trust -U postgres -E UTF8 --locale C --no-sync")
        control("start", "-l", "log", "-o", f"-F -p 5432 -k '{folder}' -c listen_addresses=")
        try:
            yield {
                "PGHOST": folder,
                "PGPORT": "5432",
                "PGUSER": "postgres",
                "PGDATABASE": "postgres",
            }
        finally:
            control("stop", "--mode", "immediate")
