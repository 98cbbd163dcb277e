"""The clients that the tests share: kazoo in this process, and Curator and go-zookeeper in processes of their own."""

import os
import shlex
import uuid
from contextlib import ExitStack
from pathlib import Path

import pytest
from actor import Actor
from cluster import Node
from kazoo.client import KazooClient


@pytest.fixture(scope="session")
def logs():
    return Path(os.environ["FOREIGN_RESULTS"]).parent


@pytest.fixture
def nodes():
    """The addresses of the cluster that nobody kills."""
    return os.environ["FOREIGN_REDLOCK_ADDRESSES"].split(",")


@pytest.fixture
def path():
    return f"/jobs/{uuid.uuid4()}"


@pytest.fixture
def cleanup():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def node(logs, cleanup):
    return cleanup.enter_context(Node(logs))


@pytest.fixture
def actor(cleanup):
    def start(*argv):
        client = Actor(argv)
        cleanup.callback(client.process.wait)
        cleanup.callback(client.process.kill)
        return client

    return start


@pytest.fixture
def curator(actor):
    java = shlex.split(os.environ["FOREIGN_JAVA"])
    return lambda addresses, *options: actor(*java, *(f"-D{option}" for option in options), "Actor", addresses)


@pytest.fixture
def go(actor):
    return lambda address: actor(os.environ["FOREIGN_GO"], address)


@pytest.fixture
def kazoo(cleanup):
    def start(addresses, seconds=20, **options):
        client = KazooClient(addresses, **options)
        cleanup.callback(client.close)
        cleanup.callback(client.stop)
        client.start(seconds)
        return client

    return start
