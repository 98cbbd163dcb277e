"""A new term ends the client's own pauses. The conformance scenarios have the rest about terms."""

import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import ExitStack, suppress

import pytest

from kunci_client import Client
from kunci_client._clock import SECOND
from kunci_client._engine import decide
from support import HOUR, LONG, on_thread, until
from test_broken_servers import GRANT, USUAL

WELCOME = "W H version=3 cluster=c #0\n"


class Node:
    """Answers by the letters of requests. An empty answer is silence."""

    def __init__(self, stack: ExitStack, **answers: str) -> None:
        self.answers = USUAL | {"H": WELCOME} | answers
        self._stack = stack
        self._heard: list[tuple[str, socket.socket]] = []
        node = self

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                with suppress(OSError):
                    for line in self.rfile:
                        request, tag = line.decode().rsplit(maxsplit=1)
                        self.wfile.write(node.answers[request[0]].replace("TAG", tag).encode())
                        node._heard.append((request, self.connection))

        listener = stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=listener.serve_forever, args=(0.01,)).start()
        stack.callback(listener.shutdown)
        self.address = f"127.0.0.1:{listener.server_address[1]}"

    def got(self, op: str) -> list[str]:
        return [request for request, _ in self._heard if request[0] == op]

    def connection(self) -> socket.socket:
        until(lambda: self._heard)
        return self._heard[-1][1]

    def announce(self, leader: "Node", term: int, *, here: bool = False) -> None:
        """Returns when the client has read the line, which it shows by greeting a new member."""
        member = Node(self._stack, H="")
        fields = f"leader={leader.address} term={term}{' here=true' * here}"
        self.connection().sendall(f"U ? members={member.address} {fields}\n".encode())
        member.connection()


class Cluster:
    """Two nodes, of which `old` leads in term 7."""

    def __init__(self, stack: ExitStack) -> None:
        self.old, self.new = Node(stack), Node(stack)
        self.now = 0
        endpoints = f"{self.old.address},{self.new.address}"
        self.client = Client(endpoints, clock=lambda: self.now, retry_timeout=2 * HOUR)

    def lock_once(self) -> None:
        self.client.acquire("r").release()


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with ExitStack() as stack:
        made = Cluster(stack)
        with made.client:
            made.old.announce(made.old, 7, here=True)
            made.new.announce(made.old, 7)
            yield made


def test_a_pause_ends_when_the_leader_serves(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(decide.Retries, "pause_after", lambda *_: HOUR)
    new = cluster.new
    new.answers["A"] = cluster.old.answers["A"] = "E A r code=no_leader applied=no TAG\n"
    new.announce(new, 8)
    locked = on_thread(cluster.lock_once)
    until(lambda: new.got("A"))
    new.answers["A"] = cluster.old.answers["A"] = GRANT
    new.announce(new, 8, here=True)
    locked.result(LONG)


def test_a_new_term_repeats_a_failed_renewal_while_the_clock_stands(cluster: Cluster) -> None:
    old, new = cluster.old, cluster.new
    old.answers["N"] = "E N r code=no_quorum applied=no TAG\n"
    with cluster.client.lock("r", ttl=30):
        cluster.now = 10 * SECOND
        until(lambda: old.got("N"))
        old.announce(old, 7, here=True)
        new.announce(new, 8, here=True)
        until(lambda: new.got("N"))
