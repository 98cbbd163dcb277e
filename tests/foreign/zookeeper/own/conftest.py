"""The clients that the tests share: kazoo in this process, and Curator and go-zookeeper in processes of their own."""

import os
import queue
import shlex
import signal
import subprocess
import uuid
from contextlib import ExitStack
from pathlib import Path

import pytest
from cluster import Node, background
from kazoo.client import KazooClient
from servers import until


class Actor:
    """Controls one java/Actor.java or go/main.go."""

    def __init__(self, argv):
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.answers, self.events = queue.Queue(), {}
        background(self.listen)

    def listen(self):
        for line in self.process.stdout:
            when, _, what = line.strip().partition(" ")
            if when == "=":
                self.answers.put(what)
            else:
                self.events.setdefault(what, int(when) / 1e9)

    def tell(self, order):
        print(order, file=self.process.stdin, flush=True)

    def answer(self):
        return self.answers.get(timeout=45)

    def ask(self, order):
        self.tell(order)
        return self.answer()

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def hears(self, event):
        """Waits for an event. Returns when it first came, on the machine's monotonic clock."""
        return until(event, lambda: self.events.get(event), 45)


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
