"""etcd's clients in the states that only kunci has: closures, native holders, full limits, and the merge of a priority cluster."""

import base64
import json
import os
import select
import socket
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path

import cluster
import etcd3
import pytest
from cluster import background
from servers import HOST, SILENCE, http, until

# Each takes a lock for 3 s at the host and port of its arguments, and prints a line.
PYTHON_ETCD3 = "import etcd3, sys; assert etcd3.client(*sys.argv[1:]).lock('python', ttl=3).acquire(None); print('held')"
ETCD3GW = """import etcd3gw, sys, time
while not etcd3gw.client(*sys.argv[1:]).lock('gateway', ttl=3).acquire(): time.sleep(0.2)
print('held')"""
NODE_ETCD3 = """const { Etcd3, EtcdLockFailedError } = require(process.env.FOREIGN_NODE_ETCD3);
const client = new Etcd3({ hosts: process.argv.slice(1).join(':') });
const take = () => client.lock('/locks/node').ttl(3).acquire().then(() => console.log('held'), (error) => {
  if (!(error instanceof EtcdLockFailedError)) throw error;
  setTimeout(take, 200);
});
take();"""


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class Node(cluster.Node):
    """One node, and the client programs that end with it."""

    def __init__(self):
        super().__init__(Path(os.environ["FOREIGN_RESULTS"]).parent, "--protocols", "http,native,etcd", profile=SILENCE)
        self.programs = []

    def answers(self):
        """A node of a priority cluster isn't ready before `cluster init`."""
        return http(self.port, "/cluster")

    def restart(self):
        self.stop()
        self.start()

    def __exit__(self, *_):
        for program in self.programs:
            program.kill()
            program.communicate()
        super().__exit__()

    def kunci(self, words):
        cluster.kunci(*words.split(), "--endpoints", self.address)

    def run(self, *argv):
        self.programs.append(subprocess.Popen(argv, stdout=subprocess.PIPE, text=True))
        return self.programs[-1]

    def etcdctl(self, words):
        return self.run(os.environ["FOREIGN_ETCDCTL"], "--endpoints", self.target.address, *words.split())

    def one_key_locks(self):
        programs = [(sys.executable, "-c", PYTHON_ETCD3), (os.environ["FOREIGN_ETCD3GW"], "-c", ETCD3GW), ("node", "-e", NODE_ETCD3)]
        return [self.run(*program, HOST, str(self.port)) for program in programs]

    def post(self, path, **body):
        return http(self.port, f"/v3/{path}", body, seconds=60)

    def under(self, name, path="kv/range", **options):
        return self.post(path, key=encoded(f"{name}/"), range_end=encoded(f"{name}0"), **options)

    def queue(self, name):
        return self.under(name, sort_target="CREATE", sort_order="ASCEND").get("kvs", [])


class Relay:
    """Stands before a node's peer address, and can be cut."""

    def __init__(self, node):
        self.listener, self.is_cut = socket.create_server((HOST, node.port + 2)), False
        self.address, self.peer = f"{HOST}:{node.port + 2}", (HOST, node.port + 1)
        background(self.accept)

    def accept(self):
        while True:
            background(self.link, self.listener.accept()[0])

    def link(self, near):
        with suppress(OSError), near, socket.create_connection(self.peer) as far:
            while True:
                for source in select.select([near, far], [], [])[0]:
                    if not (data := source.recv(65_536)) or self.is_cut:
                        return
                    (far if source is near else near).sendall(data)


@pytest.fixture
def node():
    with Node() as node:
        until("it serves", lambda: node.under("any"))
        yield node


@pytest.fixture(params=["the winner steps down", "the loser steps down"])
def split(request):
    """The two leaders of a priority cluster, the one with the smaller tokens first, and a function that heals it."""

    def cut(is_cut):
        for relay in relays:
            relay.is_cut = is_cut
        until("the number of leaders", lambda: sum(node.leads() for node in nodes) == 1 + is_cut)

    with ExitStack() as stack:
        nodes = [Node(), Node()]
        relays = [Relay(node) for node in nodes]
        for node, relay in zip(nodes, relays, strict=True):
            peers = ",".join(relay.address for relay in relays)
            node.options += ["--replication", "priority", "--advertise-peer", relay.address, "--peers", peers]
            stack.enter_context(node)
        nodes[0].kunci("cluster init --open")
        revision = int(until("a first write", lambda: nodes[0].post("kv/put", key=encoded("first")))["header"]["revision"])
        until("the second node has it", lambda: int(nodes[1].post("maintenance/status").get("raftIndex", 0)) >= revision)
        cut(True)
        if request.param == "the loser steps down":
            nodes[0].restart()
        nodes.sort(key=lambda node: int(until("a read", lambda: node.under("any"))["header"]["revision"]))
        yield *nodes, lambda: cut(False)


def assert_waiting(programs, seconds):
    ready = select.select([program.stdout for program in programs], [], [], seconds)[0]
    assert [program.args for program in programs if program.stdout in ready] == []


def assert_granted(*programs):
    for program in programs:
        assert select.select([program.stdout], [], [], 30)[0] and program.stdout.readline(), program.args


@pytest.mark.parametrize(
    ("block", "free"),
    [
        ("close --all --reason test", "open --all"),
        ("policy leasesPerNamespaceMax=1", "policy leasesPerNamespaceMax=100"),
        ("policy sessionsMax=1", "policy sessionsMax=100"),
    ],
    ids=["closure", "keys", "sessions"],
)
def test_every_recipe_gets_its_turn_after_a_passing_state(node, block, free):
    node.post("kv/put", key=encoded("/other"), lease=node.post("lease/grant", TTL=600)["ID"])
    node.kunci(block)
    programs = [node.etcdctl("lock /mutex"), node.etcdctl("elect /leader me"), *node.one_key_locks()]
    with ThreadPoolExecutor() as pool:
        calls = [pool.submit(node.post, path, name=encoded(f"/{path}")) for path in ("lock/lock", "election/campaign")]
        assert_waiting(programs, 8)
        assert not any(call.done() for call in calls)
        node.kunci(free)
        assert_granted(*programs)
        assert all(call.result() for call in calls)


def test_a_lock_of_one_key_follows_a_native_holder_and_its_lock_delay(node):
    for name in ("python", "gateway", "node"):
        http(node.port, f"/locks/%2Flocks%2F{name}/acquire", {"clientId": "native", "leaseDurationMs": 5_000, "lockDelayMs": 4_000})
    programs = node.one_key_locks()
    assert_waiting(programs, 6)
    assert_granted(*programs)


def test_a_wait_takes_nothing_from_the_ttl(node):
    lock, began = etcd3.client(HOST, node.port).lock("late", ttl=60), time.monotonic()
    node.kunci("close --all --reason test --for 6s")
    assert lock.acquire() and time.monotonic() - began > 5
    assert lock.lease.remaining_ttl >= 57


def test_a_waiter_outlasts_a_restart_of_its_node(node):
    held = node.post("lock/lock", name=encoded("q"), lease=node.post("lease/grant", TTL=600)["ID"])["key"]
    waiter = node.etcdctl("lock --ttl 60 q")
    until("it queues", lambda: len(node.queue("q")) == 2)
    # Enough for a snapshot. The restarted node has no events from before that.
    client = etcd3.client(HOST, node.port)
    for _ in range(150):
        client.transaction([], [client.transactions.put(f"large/{number}", b"v" * 16_384) for number in range(30)], [])
    assert_waiting([waiter], 1)
    node.restart()
    assert_waiting([waiter], 5)
    node.post("lock/unlock", key=held)
    assert_granted(waiter)


def test_the_longest_name_is_locked_and_released_and_a_longer_one_is_refused_at_once(node):
    name, lease = "n" * 241, node.post("lease/grant", TTL=60, ID=7)["ID"]
    for by_stem in (False, True):
        key = node.post("lock/lock", name=encoded(name), lease=lease)["key"]
        node.post("lock/unlock", key=encoded(f"{name}/7") if by_stem else key)
        assert node.queue(name) == []
    with pytest.raises(OSError, match="400"):
        node.post("lock/lock", name=encoded(f"{name}n"), lease=lease)
    assert node.etcdctl(f"lock {'n' * 239} true").wait(30) == 0
    lock = etcd3.client(HOST, node.port).lock("n" * 249)
    assert lock.acquire() and lock.refresh()[0].TTL == 60 and lock.release()


def test_a_prefix_beyond_the_limit_of_a_transaction_is_listed_and_deleted(node):
    names = [encoded(f"many/{number:05}") for number in range(16_512)]
    for end in range(len(names), 0, -128):
        lease = node.post("lease/grant", TTL=600)["ID"]
        node.post("kv/txn", success=[{"request_put": {"key": key, "lease": lease}} for key in reversed(names[end - 128 : end])])
    listed = json.load(node.etcdctl("get --prefix many/ --command-timeout 60s -w json").stdout)
    assert [key["key"] for key in listed["kvs"]] == names
    for target, order, first in [("KEY", "DESCEND", -1), ("CREATE", "ASCEND", -1), ("CREATE", "DESCEND", 0)]:
        page = node.under("many", sort_target=target, sort_order=order, limit=1)
        assert ([key["key"] for key in page["kvs"]], page["count"], page["more"]) == ([names[first]], "16512", True)
    assert node.under("many", "kv/deleterange")["deleted"] == "16512"
    assert node.queue("many") == []


def test_a_merge_leaves_each_turn_to_the_larger_token_and_tells_the_loser(split):
    *sides, heal = split
    leases, electors = [], []
    for side in sides:
        leases.append(side.post("lease/grant", TTL=600)["ID"])
        side.post("election/campaign", name=encoded("campaign"), lease=leases[-1])
        side.post("lock/lock", name=encoded("lock"), lease=leases[-1])
        electors.append(side.etcdctl("elect go me"))
        assert_granted(electors[-1])
    waiter = sides[0].etcdctl("elect go next")
    until("it queues", lambda: len(sides[0].queue("go")) == 2)

    def tokens(side):
        return [[key["create_revision"] for key in side.queue(name)] for name in ("campaign", "lock", "go")]

    winners = tokens(sides[1])
    heal()

    until("only the winners are left", lambda: [tokens(side) for side in sides] == [winners, winners], 10)
    assert [sides[0].post("lease/keepalive", ID=lease)["result"].get("TTL") for lease in leases] == [None, "600"]
    assert waiter.wait(30) != 0 and waiter.stdout.read() == ""
    assert electors[0].wait(40) != 0 and electors[1].poll() is None
