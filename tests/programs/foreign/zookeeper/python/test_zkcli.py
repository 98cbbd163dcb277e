"""What an operator does with zkCli.sh: look at locks, break one, and clean up."""

import os
import subprocess
import uuid

import pytest
from kazoo.client import KazooClient

ADDRESS = f"{os.environ['FOREIGN_HOST']}:{os.environ['FOREIGN_PORT']}"


def shell(*commands):
    """The lines that one session prints for these commands."""
    argv, script = [os.environ["FOREIGN_ZKCLI"], "-server", ADDRESS], "\n".join([*commands, "quit\n"])
    done = subprocess.run(argv, input=script, capture_output=True, text=True, timeout=60, check=False)
    print(done.stdout, done.stderr)
    return (done.stdout + done.stderr).splitlines()


@pytest.fixture
def client():
    client = KazooClient(ADDRESS)
    client.start()
    yield client
    client.stop()


@pytest.fixture
def path(client):
    return client.create(f"/foreign-{uuid.uuid4()}")


def test_a_value_is_set_only_at_its_version(path):
    lines = shell(f"create {path}/a one", f"set -v 0 {path}/a two", f"set -v 0 {path}/a three", f"get -s {path}/a")
    assert {"two", "dataVersion = 1", f"version No is not valid : {path}/a"} <= set(lines)


def test_ephemeral_nodes_are_numbered_and_end_with_the_shell(client, path):
    assert "[n0000000000, n0000000001]" in shell(f"create -e -s {path}/n", f"create -e -s {path}/n", f"ls {path}")
    assert client.get_children(path) == []


def test_a_holder_is_shown_and_its_lock_is_broken(client, path):
    lock = client.Lock(path, "holder")
    assert lock.acquire()
    lines = shell(f"get -s {path}/{lock.node}", f"delete {path}/{lock.node}")
    assert {"holder", f"ephemeralOwner = {client.client_id[0]:#x}"} <= set(lines)
    assert client.Lock(path).acquire(blocking=False)


def test_a_tree_is_listed_and_deleted(client, path):
    assert f"{path}/a/b" in shell(f"create -c {path}/a", f"create {path}/a/b", f"ls -R {path}", f"deleteall {path}")
    assert not client.exists(path)


def test_a_watch_fires_once(path):
    lines = shell(f"get -w {path}", f"set {path} one", f"set {path} two", f"sync {path}")
    assert sum(f"type:NodeDataChanged path:{path}" in line for line in lines) == 1


def test_errors_are_named(path):
    lines = shell(f"create {path}", f"get {path}/a", f"create {path}/a", f"delete {path}")
    assert {f"Node already exists: {path}", f"Node does not exist: {path}/a", f"Node not empty: {path}"} <= set(lines)


def test_the_acl_is_open_to_all(path):
    assert {"'world,'anyone", ": cdrwa"} <= set(shell(f"getAcl {path}"))
