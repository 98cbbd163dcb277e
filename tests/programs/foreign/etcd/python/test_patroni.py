"""Patroni with two PostgreSQL members: it elects a primary, replicates, is configured, and fails over."""

import json
import os
import pwd
import shutil
import signal
import subprocess
import tempfile
import time
import uuid
from contextlib import suppress
from pathlib import Path

import psutil
import pytest
from servers import HOST, free_block

ENDPOINT = f"{os.environ['FOREIGN_HOST']}:{os.environ['FOREIGN_PORT']}"
PROGRAMS = Path(os.environ["FOREIGN_POSTGRES"])
# The least that Patroni accepts.
TIMING = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3}
FIRST_TIMING = {**TIMING, "ttl": TIMING["ttl"] + 1}
# With `mmap`, a killed server leaves no files outside its directory.
SETTINGS = {"unix_socket_directories": "", "fsync": "off", "shared_buffers": "16MB", "dynamic_shared_memory_type": "mmap"}
# PostgreSQL refuses to run as root.
ACCOUNT = pwd.getpwnam("nobody") if os.geteuid() == 0 else None


def until(what, holds, seconds=30):
    end = time.monotonic() + seconds
    while not (found := holds()):
        assert time.monotonic() < end, f"{what}: not within {seconds} s"
        time.sleep(0.25)
    return found


class Member:
    """One Patroni and its PostgreSQL."""

    def __init__(self, directory, scope, name, port):
        self.directory, self.name, self.port = directory, name, port
        self.data, self.config = directory / name, directory / f"{name}.yml"
        self.process = None
        postgresql = {
            "listen": f"{HOST}:{port}",
            "connect_address": f"{HOST}:{port}",
            "data_dir": str(self.data),
            "bin_dir": str(PROGRAMS),
            "pgpass": str(directory / f"{name}.pgpass"),
            "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
            "parameters": SETTINGS,
            "basebackup": ["no-sync", {"checkpoint": "fast"}],
        }
        config = {
            "scope": scope,
            "name": name,
            "etcd3": {"host": ENDPOINT},
            "restapi": {"listen": f"{HOST}:{port + 1}", "connect_address": f"{HOST}:{port + 1}"},
            "bootstrap": {"dcs": FIRST_TIMING, "initdb": ["no-sync", {"auth": "trust"}, {"locale": "C"}, {"encoding": "UTF8"}]},
            "postgresql": postgresql,
            "watchdog": {"mode": "off"},
        }
        self.config.write_text(json.dumps(config))
        self.config.chmod(0o644)

    def command(self, *arguments):
        # TERM, so that Patroni stops its PostgreSQL when the tests are killed.
        argv = ["setpriv", "--pdeathsig", "TERM"]
        if ACCOUNT:
            argv += [f"--reuid={ACCOUNT.pw_uid}", f"--regid={ACCOUNT.pw_gid}", "--clear-groups"]
        env = {"PATH": os.defpath, "HOME": str(self.directory), "PYTHONPATH": str(self.directory / "packages")}
        return {"args": [*argv, os.environ["FOREIGN_PYTHON"], *arguments], "env": env, "cwd": self.directory}

    def start(self):
        self.process = subprocess.Popen(**self.command("-m", "patroni", str(self.config)), start_new_session=True)

    def kill(self):
        """Kills Patroni and then PostgreSQL, so that neither can say goodbye."""
        if self.process is None:
            return
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.process = None
        with suppress(FileNotFoundError, psutil.NoSuchProcess):
            lines = (self.data / "postmaster.pid").read_text().splitlines()
            postmaster = psutil.Process(abs(int(lines[0])))
            for process in [postmaster, *postmaster.children()]:
                with suppress(psutil.NoSuchProcess):
                    process.kill()
            # The id of its shared memory, which outlives a killed server.
            for line in lines[6:7]:
                subprocess.run(["ipcrm", "--shmem-id", line.split()[1]], check=False)

    def ctl(self, *arguments):
        command = self.command("-c", "from patroni.ctl import ctl; ctl()", "-c", str(self.config), *arguments)
        done = subprocess.run(**command, capture_output=True, text=True, timeout=30)
        assert done.returncode == 0, f"patronictl {arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def roles(self):
        return {row["Member"]: (row["Role"], row["State"]) for row in json.loads(self.ctl("list", "--format", "json"))}

    def sql(self, statement):
        """What psql prints, or None if it fails."""
        argv = [PROGRAMS / "psql", "-XAt", "-h", HOST, "-p", str(self.port), "-U", "postgres", "-c", statement]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=30)
        return done.stdout.strip() if done.returncode == 0 else None

    def is_primary(self):
        return self.sql("SELECT pg_is_in_recovery()") == "f"


@pytest.fixture(scope="module")
def members():
    with tempfile.TemporaryDirectory(prefix="foreign-patroni-", ignore_cleanup_errors=True) as name:
        directory, scope, port = Path(name), f"foreign-{uuid.uuid4().hex}", free_block()
        # A copy, because the other account may have no way to the installed packages.
        unused = shutil.ignore_patterns("pip", "setuptools", "_pytest", "pygments", "tzdata")
        shutil.copytree(os.environ["FOREIGN_PATRONI"], directory / "packages", ignore=unused)
        if ACCOUNT:
            for path in [directory, *directory.rglob("*")]:
                os.chown(path, ACCOUNT.pw_uid, ACCOUNT.pw_gid)
        first, second = Member(directory, scope, "first", port), Member(directory, scope, "second", port + 2)
        try:
            first.start()
            until("the first primary", lambda: first.is_primary() and first.roles() == {"first": ("Leader", "running")})
            second.start()
            until("the replica", lambda: second.sql("SELECT pg_is_in_recovery()") == "t")
            yield first, second
        finally:
            second.kill()
            first.kill()


def replicate(table, primary, replica):
    assert primary.sql(f"CREATE TABLE {table} AS SELECT 'kept' AS word") == "SELECT 1"
    until("the row at the replica", lambda: replica.sql(f"SELECT word FROM {table}") == "kept")


def test_list_shows_the_leader_and_its_replica(members):
    expected = {"first": ("Leader", "running"), "second": ("Replica", "streaming")}
    until("both members in the list", lambda: members[1].roles() == expected)


def test_a_row_is_replicated(members):
    replicate("replicated", *members)


def test_edit_config_reaches_both_members(members):
    assert "Configuration changed" in members[0].ctl("edit-config", "--force", "--pg", "work_mem=7MB")
    assert "work_mem: 7MB" in members[1].ctl("show-config")
    until("the new setting", lambda: all(member.sql("SHOW work_mem") == "7MB" for member in members))


def test_the_primary_outlasts_its_lease_when_the_ttl_is_changed(members):
    # The leader moves its key to a new lease, in a nested transaction.
    first, second = members
    first.ctl("edit-config", "--force", "--set", f"ttl={TIMING['ttl']}")
    end = time.monotonic() + FIRST_TIMING["ttl"] + 3 * TIMING["loop_wait"]
    while time.monotonic() < end:
        assert first.is_primary() and not second.is_primary()
        time.sleep(1)
    assert first.sql("SELECT timeline_id FROM pg_control_checkpoint()") == "1"


def test_the_replica_is_promoted_when_the_primary_is_killed(members):
    first, second = members
    replicate("survivor", first, second)
    first.kill()
    killed = time.monotonic()
    until("the promotion", second.is_primary, seconds=TIMING["ttl"] + 25)
    assert time.monotonic() - killed > TIMING["ttl"] / 2, "promoted while the leader's lease still ran"
    assert second.sql("SELECT word FROM survivor") == "kept"
    assert second.sql("INSERT INTO survivor VALUES ('new')") == "INSERT 0 1"
    until("the new leader alone in the list", lambda: second.roles() == {"second": ("Leader", "running")})
    until("the failover in the history", lambda: '"second"' in second.ctl("history", "--format", "json"))
