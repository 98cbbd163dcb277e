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
    with TemporaryDirectory() as directory:
        sock = Path(directory, "socket")
        with running("redis-server", "--port", "0", "--unixsocket", sock, cwd=directory):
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
    with TemporaryDirectory() as directory:

        def control(*arguments: str) -> None:
            command = [found, "--pgdata", "data", *arguments]
            subprocess.run(command, cwd=directory, user=user, check=True, timeout=2 * LONG)

        if user:
            shutil.chown(directory, user)
        control("init", "-o", "-A trust -U postgres -E UTF8 --locale C --no-sync")
        control("start", "-l", "log", "-o", f"-F -p 5432 -k '{directory}' -c listen_addresses=")
        try:
            yield {
                "PGHOST": directory,
                "PGPORT": "5432",
                "PGUSER": "postgres",
                "PGDATABASE": "postgres",
            }
        finally:
            control("stop", "--mode", "immediate")


@contextmanager
def mysql() -> Iterator[dict[str, str]]:
    """Yields the variable with the socket of MariaDB, or of the MySQL in `KUNCI_MYSQL_BIN`."""
    if programs := os.environ.get("KUNCI_MYSQL_BIN"):
        server = setup = f"{programs}/mysqld"
        setup_options = ["--initialize-insecure"]
    else:
        server, setup = "/usr/sbin/mariadbd", "mariadb-install-db"
        setup_options = ["--auth-root-authentication-method=normal", "--skip-name-resolve"]
    with TemporaryDirectory() as directory:
        sock = Path(directory, "socket")
        options = ["--no-defaults", f"--datadir={directory}/data", f"--tmpdir={directory}"]
        options += ["--innodb-use-native-aio=0", "--innodb-flush-log-at-trx-commit=0"]
        subprocess.run([setup, *options, *setup_options], check=True, timeout=4 * LONG)
        options += ["--user=root", "--skip-networking", "--loose-mysqlx=0", f"--socket={sock}"]
        with running(server, *options):
            until(sock.exists)
            yield {"MYSQL_UNIX_PORT": str(sock)}


def run_mysql(script: str) -> str:
    programs = os.environ.get("KUNCI_MYSQL_BIN")
    client = f"{programs}/mysql" if programs else "mariadb"
    options = ["--no-defaults", "--user=root", "--default-character-set=utf8mb4", "--silent"]
    command = [client, *options, f"--socket={os.environ['MYSQL_UNIX_PORT']}"]
    return subprocess.check_output(command, input=script, encoding="utf-8", timeout=LONG)
