"""The loads. Each asks a node for more of one kind than the default limits admit, and keeps what it gets."""

import base64
import struct
from collections.abc import Callable
from dataclasses import dataclass

from cluster import Node
from crowd import HTTP2_PREFACE, HTTP2_WINDOW_UPDATE, ZOOKEEPER_CONNECT, Crowd, grpc, http, protobuf, resp, zookeeper_watch
from servers import until

# The requests of one connection. The policy lets 1,024 clients wait for one name.
BATCH = 1000
METADATA = base64.urlsafe_b64encode(b"m" * 1023).decode()
VALUE = b"v" * 16000
KEY_STEPS_THAT_FIT = 2800
LOCK, GRANT, PUT = "/v3lockpb.Lock/Lock", "/etcdserverpb.Lease/LeaseGrant", "/etcdserverpb.KV/Put"

Step = Callable[[Crowd, Node, int], object]


@dataclass(frozen=True)
class Load:
    # Makes the next `per_step` things, given the number of the step.
    step: Step
    count: int
    per_step: int = 1
    is_at_follower: bool = False
    # Whether what it makes stays in the lock table after its connections have closed.
    is_stored: bool = False
    # Whether one follower is paused meanwhile, and then needs a snapshot.
    is_missed: bool = False


def native_waiters(crowd: Crowd, node: Node, step: int) -> None:
    peer = crowd.connect(node)
    peer.ask(f"A native{step}/a 3600 try\n".encode())
    waits = "".join(f"A native{step}/a 30 3600 #{tag}\n" for tag in range(BATCH))
    # The try is decided after the acquires before it.
    peer.ask(f"{waits}A native{step}/a 30 try #{BATCH}\n".encode(), b" #%d\n" % BATCH)


def http_waiters(crowd: Crowd, node: Node, step: int) -> None:
    name = f"http{node.port}-{step // BATCH}"
    if step % BATCH == 0:
        crowd.connect(node).ask(http(f"POST /locks/{name}/acquire", '{"clientId":"a","leaseDurationMs":3600000}'), b"}")
    crowd.connect(node, http(f"POST /locks/{name}/acquire", '{"clientId":"b","waitTimeoutMs":3600000}'))


def etcd_waiters(crowd: Crowd, node: Node, step: int) -> None:
    """Each call gets a lease of its own."""
    calls = b"".join(grpc(number, LOCK, protobuf([(1, b"etcd%d" % step)])) for number in range(100))
    peer, before = crowd.connect(node, HTTP2_PREFACE), node.metric("kunci_key_watches")
    peer.send(calls)
    until("etcd's waiters", lambda: peer.was_refused() or node.metric("kunci_key_watches") > before + 50, pause=0.01)


def leases(crowd: Crowd, node: Node, step: int) -> None:
    lines = "".join(f"A leases{step}/{number:0200} 3600 try meta={METADATA}\n" for number in range(100))
    pooled(crowd, node, step, lines.encode(), 100)


def keys(crowd: Crowd, node: Node, step: int, value: bytes = VALUE) -> None:
    pooled(crowd, node, step, b"".join(resp("SET", f"keys{step}/{number}", value, "EX", "3600") for number in range(20)), 20)


def rewritten_keys(crowd: Crowd, node: Node, step: int) -> None:
    """Gives the keys that fit into the table another value in each round."""
    rounds, place = divmod(step, KEY_STEPS_THAT_FIT)
    keys(crowd, node, place, VALUE[:-1] + b"%c" % rounds)


def sessions(crowd: Crowd, node: Node, step: int) -> None:
    secrets = (base64.urlsafe_b64encode(struct.pack(">qq", step, number)).rstrip(b"=") for number in range(1, 101))
    pooled(crowd, node, step, b"".join(b"B %b 3600\n" % secret for secret in secrets), 100)


def pooled(crowd: Crowd, node: Node, step: int, requests: bytes, count: int) -> None:
    """Uses 64 connections in turn."""
    (crowd.connect(node) if len(crowd.peers) < 64 else crowd.peers[step % 64]).ask(requests, count=count)


def subscriptions(crowd: Crowd, node: Node, step: int) -> None:
    channels = [f"channel{step}-{number}" for number in range(100)]
    crowd.connect(node).ask(resp("SUBSCRIBE", *channels) + resp("PING", "last"), b"last")


def zookeeper_watches(crowd: Crowd, node: Node, step: int) -> None:
    watches = b"".join(zookeeper_watch(xid, f"/watched{step}/{xid:0200}") for xid in range(1, 101))
    last_ping = struct.pack(">iii", 8, -2, 11)
    crowd.connect(node, ZOOKEEPER_CONNECT).ask(watches + last_ping, struct.pack(">ii", 16, -2))


def scripts(crowd: Crowd, node: Node, step: int) -> None:
    loads = b"".join(resp("SCRIPT", "LOAD", f"return {step}, {number} --{'x' * 16000}") for number in range(16))
    crowd.connect(node).ask(loads + resp("ECHO", "last"), b"last")


def unread_redis(crowd: Crowd, node: Node, step: int) -> None:
    if step == 0:
        crowd.connect(node).ask(resp("SET", "unread", VALUE, "EX", "3600"))
    crowd.connect(node, resp("MGET", *["unread"] * 60) * 8)


def unread_native(crowd: Crowd, node: Node, step: int) -> None:
    if step == 0:
        crowd.connect(node).ask(f"A u 3600 try meta={METADATA}\n".encode())
    crowd.connect(node, b"Q u\n" * 4000)


def unread_http(crowd: Crowd, node: Node, step: int) -> None:
    if step == 0:
        for batch in range(10):
            leases(crowd, node, batch)
    crowd.connect(node, http("GET /locks?limit=1000") * 4)


def unfinished_etcd(crowd: Crowd, node: Node, _: int) -> None:
    """The calls fill the connection's window, which the node has to open first."""
    peer = crowd.connect(node)
    peer.ask(HTTP2_PREFACE, HTTP2_WINDOW_UPDATE)
    peer.send(HALF_CALLS)


def sending(first: bytes) -> Step:
    return lambda crowd, node, _: crowd.connect(node, first)


def asking(first: bytes, end: bytes) -> Step:
    return lambda crowd, node, _: crowd.connect(node).ask(first, end)


HALF_CALLS = b"".join(grpc(number, PUT, bytes(60000), missing_bytes=1) for number in range(16))
LOADS = {
    "leases": Load(leases, 500_000, 100, is_stored=True),
    "keys": Load(keys, 70_000, 20, is_stored=True),
    "missed-keys": Load(rewritten_keys, 130_000, 20, is_stored=True, is_missed=True),
    "sessions": Load(sessions, 110_000, 100, is_stored=True),
    "native-waiters": Load(native_waiters, 270_000, BATCH),
    "http-waiters": Load(http_waiters, 11_000),
    "forwarded-waiters": Load(http_waiters, 11_000, is_at_follower=True),
    "redis-waiters": Load(lambda crowd, node, step: crowd.connect(node, resp("BLPOP", f"list{step}", "0")), 11_000),
    "etcd-waiters": Load(etcd_waiters, 70_000, 100),
    "subscriptions": Load(subscriptions, 70_000, 100),
    "zookeeper-watches": Load(zookeeper_watches, 70_000, 100),
    "scripts": Load(scripts, 11_000),
    "native-connections": Load(asking(b"H 3\n", b"\n"), 21_000),
    "http-connections": Load(asking(http("GET /locks/a"), b"}"), 11_000),
    "redis-connections": Load(asking(resp("GET", "a"), b"\n"), 11_000),
    "etcd-connections": Load(sending(HTTP2_PREFACE + grpc(0, GRANT, protobuf([(1, 5)]))), 11_000),
    "zookeeper-connections": Load(asking(ZOOKEEPER_CONNECT, struct.pack(">i", 16)), 11_000),
    "unfinished-native": Load(sending(b"A " + b"x" * 4000), 21_000),
    "unfinished-http": Load(sending(http("POST /leases/renew", " " * (1 << 20))[:-1]), 2_400),
    "unfinished-redis": Load(sending(resp("SET", "a", bytes(1_048_000))[:-3]), 2_400),
    "unfinished-etcd": Load(unfinished_etcd, 2_400),
    "unfinished-zookeeper": Load(sending(ZOOKEEPER_CONNECT + struct.pack(">i", 256 << 10) + bytes(262_000)), 9_000),
    "unread-native": Load(unread_native, 600),
    "unread-http": Load(unread_http, 600),
    "unread-redis": Load(unread_redis, 600),
}
# The table is full in each. The mixtures also fill the memory for clients, with waiters or with connections.
MIXTURES = {
    "mixture-of-waiters": (
        "sessions",
        "native-waiters",
        "keys",
        "subscriptions",
        "unfinished-redis",
        "unfinished-etcd",
        "unread-native",
        "http-connections",
    ),
    "snapshot-at-follower": ("keys", "missed-keys"),
    "mixture-of-connections": ("keys", "zookeeper-watches", "unfinished-redis", "unread-http", "etcd-connections", "scripts"),
}
