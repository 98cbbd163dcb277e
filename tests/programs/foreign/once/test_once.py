"""Busy clients notice nothing while the other nodes fail.

A client program prints each fault that it finds. After each line of input, it prints `worked` once all its threads have done some more
rounds. At the end of its input it checks the state, and ends.

On a busy machine, ONCE_REPEATS makes the tests shorter, and ONCE_LOCKS gives Redisson fewer threads.
"""

import json
import os
import queue
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import redis
from cluster import Cluster, Node, background
from servers import ENDS_WITH_US, HANG_SECONDS, HOST, SILENCE, Ensemble, Redis, until

LOGS = Path(os.environ["FOREIGN_RESULTS"]).parent
REPEATS = int(os.environ.get("ONCE_REPEATS", "12"))
MASTER = "kunci"
Fault = Callable[[Cluster, Node], None]


class Workers:
    """The process of the client program."""

    def __init__(self, stack: ExitStack, *arguments: str) -> None:
        argv = [*ENDS_WITH_US, *json.loads(os.environ["FOREIGN_WORKERS"]), *arguments]
        log = stack.enter_context((LOGS / "workers.log").open("a"))
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        stack.callback(self.process.wait)
        stack.callback(self.process.kill)
        self.lines: queue.Queue[str] = queue.Queue()
        self.faults: list[str] = []
        background(self.listen)
        self.work()

    def listen(self) -> None:
        for line in self.process.stdout or ():
            self.lines.put(line.strip())
        self.lines.put("ended")

    def read_until(self, last: str) -> None:
        while (line := self.lines.get(timeout=HANG_SECONDS)) != last:
            assert line != "ended", f"the client has ended, see {LOGS / 'workers.log'}"
            self.faults.append(line)

    def work(self) -> None:
        print(file=self.process.stdin, flush=True)
        self.read_until("worked")

    def finish(self) -> list[str]:
        assert self.process.stdin
        self.process.stdin.close()
        self.read_until("checked")
        return self.faults


def hand_over(cluster: Cluster, _home: Node) -> None:
    until("a hand-over", lambda: is_moved(cluster, cluster.follower()))
    # Redisson asks a sentinel once a second.
    time.sleep(1.2)


def is_moved(cluster: Cluster, to: Node) -> bool:
    """The leader refuses a node that hasn't caught up."""
    argv = [to.argv()[0], "cluster", "transfer", str(json.loads(to.get("/cluster"))["nodeId"]), "--endpoints", cluster.endpoints]
    return subprocess.run(argv, capture_output=True, check=False).returncode == 0


def kill_leader(cluster: Cluster, home: Node) -> None:
    if cluster.leader() is home:
        hand_over(cluster, home)
    leader = cluster.leader()
    leader.kill()
    until("a new leader", lambda: any(node.leads() for node in cluster.nodes if node is not leader))
    restart(leader)


def restart_leader(cluster: Cluster, home: Node) -> None:
    if cluster.leader() is home:
        hand_over(cluster, home)
    leader = cluster.leader()
    assert leader.stop() == 0
    restart(leader)


def restart_all(cluster: Cluster, _home: Node) -> None:
    """One step of a rolling restart, which also reaches the client's node."""
    node = min(cluster.nodes, key=lambda node: node.running().pid)
    assert node.stop() == 0
    restart(node)


def restart(node: Node) -> None:
    node.start()
    node.wait_for(lambda: node.get("/readyz"))


def master_of(port: int) -> str:
    with redis.Redis(HOST, port, decode_responses=True) as sentinel:
        return "{}:{}".format(*sentinel.execute_command("SENTINEL GET-MASTER-ADDR-BY-NAME", MASTER))


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def cluster(stack: ExitStack) -> Cluster:
    return stack.enter_context(Cluster(LOGS, profile=SILENCE))


def check(workers: Workers, cluster: Cluster, home: Node, fault: Fault) -> None:
    for _ in range(REPEATS):
        fault(cluster, home)
        workers.work()
    assert workers.finish() == []


@pytest.mark.parametrize("fault", [hand_over, kill_leader, restart_all])
def test_redisson_through_sentinel(stack: ExitStack, cluster: Cluster, fault: Fault) -> None:
    (home,) = (node for node in cluster.nodes if node.address == master_of(cluster.nodes[0].port))
    check(Workers(stack, cluster.endpoints, MASTER), cluster, home, fault)
    if fault is not restart_all:
        assert {master_of(node.port) for node in cluster.nodes} == {home.address}


@pytest.mark.parametrize("fault", [hand_over, kill_leader, restart_leader])
def test_redisson_at_one_node(stack: ExitStack, cluster: Cluster, fault: Fault) -> None:
    home = cluster.follower()
    check(Workers(stack, home.address), cluster, home, fault)


@pytest.mark.parametrize("fault", [hand_over, kill_leader, restart_leader])
def test_curator_at_one_node(stack: ExitStack, cluster: Cluster, fault: Fault) -> None:
    home = cluster.follower()
    check(Workers(stack, home.address), cluster, home, fault)


@pytest.mark.parametrize("fault", [hand_over, kill_leader, restart_leader])
def test_etcd_at_one_node(stack: ExitStack, cluster: Cluster, fault: Fault) -> None:
    home = cluster.follower()
    check(Workers(stack, home.address), cluster, home, fault)


class RedisSentinel(Redis):
    """A sentinel with Redis' default settings. Its one option is the port of the master."""

    def argv(self) -> list[str]:
        config = Path(self.data.name) / "sentinel.conf"
        config.write_text(f"bind {HOST}\nport {self.port}\nsentinel monitor {MASTER} {HOST} {self.options[0]} 2\n")
        return ["redis-server", str(config), "--sentinel"]


def test_redis_with_sentinel_fails_the_same_check(stack: ExitStack) -> None:
    """One planned failover of a healthy master, which docs/comparison.md cites."""
    master = stack.enter_context(Redis(LOGS))
    replicas = stack.enter_context(Ensemble([Redis(LOGS, "--replicaof", HOST, master.port) for _ in range(2)]))
    with redis.Redis(HOST, master.port) as client:
        until("the replicas", lambda: [client.info().get(f"slave{n}", {}).get("state") for n in (0, 1)] == ["online"] * 2)
    sentinels = stack.enter_context(Ensemble([RedisSentinel(LOGS, master.port) for _ in range(3)]))
    with redis.Redis(HOST, sentinels.nodes[0].port) as sentinel:
        until("the other sentinels", lambda: len(sentinel.sentinel_sentinels(MASTER)) == 2)
        workers = Workers(stack, sentinels.endpoints, MASTER)
        assert workers.faults == []
        sentinel.sentinel_failover(MASTER)
    addresses = [{replica.address} for replica in replicas.nodes]
    until("the new master", lambda: {master_of(node.port) for node in sentinels.nodes} in addresses)
    time.sleep(3)
    workers.work()
    faults = workers.finish()
    print(*faults, sep="\n")
    assert faults
