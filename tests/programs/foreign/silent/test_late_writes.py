"""A release waits in a paused node while its client repeats it at another node. It must not end the next holder's lock.

With their default settings, redis-py and kazoo give up by themselves and close the connection. etcd's clients have no timeout, so the
program stops waiting, and the connection stays open.
"""

import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import etcd3
import etcd3gw  # type: ignore[import-not-found]
import pytest
import redis
from cluster import Cluster, Node
from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, NodeExistsError
from servers import HOST, SILENCE, Failed, until

# Longer than the timeouts of redis-py and kazoo.
GIVES_UP_AFTER_SECONDS = 8
TTL_SECONDS = 300


@dataclass
class Lock:
    """One client's calls for one name. It uses the first of its nodes, and the second to repeat a release."""

    take: Callable[[], object]
    release: Callable[[], object]
    repeat_release: Callable[[], object]


def with_redis_py(nodes: list[Node], name: str, stack: ExitStack) -> Lock:
    client = stack.enter_context(redis.Sentinel([(HOST, node.port) for node in reversed(nodes)]).master_for("kunci"))
    return Lock(lambda: client.set(name, "held", nx=True, ex=TTL_SECONDS), lambda: client.delete(name), lambda: client.delete(name))


def with_python_etcd3(nodes: list[Node], name: str, stack: ExitStack) -> Lock:
    first, second = (stack.enter_context(etcd3.client(HOST, node.port)) for node in nodes[:2])
    lease = first.lease(TTL_SECONDS)
    return Lock(lambda: first.put_if_not_exists(name, "held", lease), lambda: first.delete(name), lambda: second.delete(name))


def with_etcd3gw(nodes: list[Node], name: str, _stack: ExitStack) -> Lock:
    first, second = (etcd3gw.client(HOST, node.port) for node in nodes[:2])
    lease = first.lease(TTL_SECONDS)
    return Lock(lambda: first.create(name, "held", lease), lambda: first.delete(name), lambda: second.delete(name))


def with_kazoo(nodes: list[Node], name: str, stack: ExitStack, session_seconds: int = 10) -> Lock:
    client = KazooClient([node.address for node in nodes], session_seconds, randomize_hosts=False)
    client.start()
    stack.callback(client.stop)
    client.set_hosts([node.address for node in nodes[1:]])

    def take() -> object:
        with suppress(NodeExistsError):
            return client.create(f"/{name}", ephemeral=True)
        return False

    return Lock(take, lambda: client.delete(f"/{name}"), lambda: client.retry(client.delete, f"/{name}"))


def with_two_kazoo_sessions(nodes: list[Node], name: str, stack: ExitStack) -> Lock:
    """The first session stays at its node, so its release can't be refused for coming from a connection that it has left."""
    first = with_kazoo(nodes, name, stack, session_seconds=40)
    return Lock(first.take, first.release, lambda: with_kazoo(nodes[1:], name, stack).release())


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster(Path(os.environ["FOREIGN_RESULTS"]).parent, profile=SILENCE) as cluster:
        yield cluster


def hand_over(cluster: Cluster, successor: Node) -> bool:
    # It is refused until the successor has caught up.
    with suppress(Failed):
        successor.command("cluster", "transfer", str(cluster.nodes.index(successor) + 1))
    return cluster.split("leader")[0] is successor


@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("connect", [with_redis_py, with_python_etcd3, with_etcd3gw, with_kazoo, with_two_kazoo_sessions])
def test_an_old_release_does_not_end_the_next_lock(
    cluster: Cluster, connect: Callable[[list[Node], str, ExitStack], Lock], role: str
) -> None:
    paused, _ = cluster.split("leader")
    others = [node for node in cluster.nodes if node is not paused]
    first = connect([paused, *others], "x", cluster)
    assert first.take()
    if role == "follower":
        # A client of Sentinel stays with the node that led when it connected.
        until("another node leads", lambda: hand_over(cluster, others[0]))

    with ThreadPoolExecutor() as pool, ExitStack() as pause:
        paused.pause()
        pause.callback(paused.resume)
        with pytest.raises((TimeoutError, redis.TimeoutError, ConnectionLoss)):
            pool.submit(first.release).result(GIVES_UP_AFTER_SECONDS)
        assert first.repeat_release()
        assert connect(others, "x", cluster).take()

    with redis.Redis(HOST, paused.port) as woken:
        until("the woken node writes", lambda: woken.set("other", "value"))
    # On a closed connection nothing shows that a request was dropped, so the node gets some more time for the wrong thing.
    time.sleep(1)
    assert not connect(others, "x", cluster).take(), "the lock has two holders"
