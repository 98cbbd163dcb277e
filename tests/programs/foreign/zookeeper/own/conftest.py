"""The clients that the tests share: kazoo in this process, and Curator and go-zookeeper in processes of their own."""

import os
import shlex
import uuid

import pytest
from actor import Actor
from cluster import Node
from kazoo.client import KazooClient


@pytest.fixture
def nodes():
    """The addresses of the cluster that nobody kills."""
    return os.environ["FOREIGN_REDLOCK_ADDRESSES"].split(",")


@pytest.fixture
def path():
    return f"/jobs/{uuid.uuid4()}"


@pytest.fixture
def node(logs, stack):
    return stack.enter_context(Node(logs))


@pytest.fixture
def actor(stack):
    def start(*argv):
        client = Actor(argv)
        stack.callback(client.process.wait)
        stack.callback(client.process.kill)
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
def kazoo(stack):
    def start(addresses, seconds=20, **options):
        client = KazooClient(addresses, **options)
        stack.callback(client.close)
        stack.callback(client.stop)
        client.start(seconds)
        return client

    return start
