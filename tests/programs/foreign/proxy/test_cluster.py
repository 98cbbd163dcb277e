"""Real clients lock through HAProxy at three nodes with TLS and access tokens."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack, chdir, contextmanager
from pathlib import Path

import pytest
from cluster import Node
from haproxy import BACKENDS, NUMBERS, HAProxy
from holders import CLIENTS, Holder
from importing import LOGS, PROGRAM, kazoo, run
from redis import Connection, Redis
from servers import HOST, SILENCE, http, until
from test_secured_cluster import ADMIN, SecuredCluster, token


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecuredCluster]:
    with chdir(tmp_path_factory.mktemp("cluster")), ExitStack() as stack:
        yield SecuredCluster(stack, SILENCE)


def proxy_for(cluster: SecuredCluster, ca: str = "ca.pem") -> HAProxy:
    return HAProxy(LOGS, [node.target for node in cluster.nodes], Path(ca).resolve())


@pytest.fixture
def proxy(cluster: SecuredCluster) -> Iterator[HAProxy]:
    with proxy_for(cluster) as started:
        started.wait_for_checks()
        yield started


@contextmanager
def failed(node: Node, fault: str) -> Iterator[None]:
    with ExitStack() as repair:
        if fault == "killed":
            node.kill()
            repair.callback(node.start)
        else:
            node.pause()
            repair.callback(node.resume)
        yield


def holders_and_waiters(cluster: SecuredCluster, proxy: HAProxy, name: str) -> dict[str, tuple[Holder, Holder]]:
    """Each client holds a lock, and a second one of its kind waits for that lock."""
    holders = {client: Holder(client, proxy, name) for client in CLIENTS}
    for holder in holders.values():
        holder.wait_for_grant()
    pairs = {client: (holder, Holder(client, proxy, name)) for client, holder in holders.items()}
    etcd_keys = ["etcdctl", "--endpoints", proxy.target.address, "--user", f"worker:{token('worker')}", "get", "--prefix", f"/etcd/{name}/"]
    until("etcdctl's waiter", lambda: run(*etcd_keys).count(name) == 2)
    with ExitStack() as stack:
        keeper = kazoo(stack, proxy.target, auth_data=[("digest", f"worker:{token('worker')}")])
        until("kazoo's waiter", lambda: len(keeper.get_children(f"/znodes/{name}")) == 2)
    until("the HTTP waiter", lambda: json.loads(cluster.command("queue", name, "--json"))["waiters"])
    return pairs


def hand_over(pairs: dict[str, tuple[Holder, Holder]]) -> None:
    for client, (holder, waiter) in pairs.items():
        assert not waiter.granted.done(), f"the wait of {client} ended while the lock was held: {waiter.granted.exception()}"
        holder.release()
        waiter.release()


@pytest.mark.parametrize("number", NUMBERS)
@pytest.mark.parametrize("fault", ["killed", "paused"])
def test_holders_and_waiters_outlast_their_node(cluster: SecuredCluster, proxy: HAProxy, fault: str, number: int) -> None:
    # Node 1 fails as the leader, and the others as followers.
    cluster.command("cluster", "transfer", 1)
    with proxy.leading_to(number):
        pairs = holders_and_waiters(cluster, proxy, f"{fault}-{number}")

    def connections() -> list[int]:
        return [int(proxy.statistic(backend, "scur")[number - 1]) for backend in BACKENDS]

    assert all(connections())
    with failed(cluster.nodes[number - 1], fault):
        began = time.monotonic()
        proxy.wait_for_checks(number)
        until("the end of the node's connections", lambda: not any(connections()), 10)
        given_up = time.monotonic() - began
        assert given_up >= 2
        hand_over(pairs)
        print(f"node {number} {fault}: down after {given_up:.1f} s, all locks handed over after {time.monotonic() - began:.1f} s")
    proxy.wait_for_checks()


def test_all_nodes_get_clients(proxy: HAProxy) -> None:
    for _ in range(6):
        http(proxy.http.port, "/readyz")
        with Redis(HOST, proxy.port, password=token("worker")) as client:
            client.ping()
    for backend in BACKENDS:
        assert "0" not in proxy.statistic(backend, "stot")


def test_new_connections_pass_a_silent_node_before_it_is_down(cluster: SecuredCluster, proxy: HAProxy) -> None:
    cluster.command("cluster", "transfer", 1)
    proxy.command("disable health kunci/node2")
    with failed(cluster.nodes[1], "paused"):
        for _ in NUMBERS:
            http(proxy.http.port, "/readyz")
            # Unlike redis-py's client, its connection doesn't retry.
            Connection(host=HOST, port=proxy.port, password=token("worker"), socket_timeout=20).connect()


def test_silent_holders_and_waiters_outlast_the_timeouts_of_http(cluster: SecuredCluster, proxy: HAProxy) -> None:
    pairs = holders_and_waiters(cluster, proxy, "idle")
    idle, blocked = (Connection(host=HOST, port=proxy.port, password=token("worker"), socket_timeout=20) for _ in range(2))
    idle.connect()
    blocked.send_command("BLPOP", "/redis/signal", 0)
    time.sleep(65)
    idle.send_command("LPUSH", "/redis/signal", "free")
    assert idle.read_response() == 1
    assert blocked.read_response() == [b"/redis/signal", b"free"]
    hand_over(pairs)


def test_a_certificate_of_another_authority_is_refused(cluster: SecuredCluster, stack: ExitStack) -> None:
    run(PROGRAM, "cert", "ca", "--dir", "other")
    stack.enter_context(proxy_for(cluster, "other/ca.pem")).wait_for_checks(*NUMBERS)


def test_a_certificate_of_another_node_is_refused(cluster: SecuredCluster, stack: ExitStack) -> None:
    first, second, third = (node.target for node in cluster.nodes)
    stack.enter_context(HAProxy(LOGS, [second, first, third], Path("ca.pem").resolve())).wait_for_checks(1, 2)


def test_the_tls_of_clients_is_passed_on(cluster: SecuredCluster, stack: ExitStack) -> None:
    proxy = proxy_for(cluster)
    proxy.enable("default-server no-ssl")
    stack.enter_context(proxy).wait_for_checks()
    with Redis(HOST, proxy.port, password=token("worker"), ssl=True, ssl_ca_certs="ca.pem") as client:
        assert client.set("/redis/passed-on", "mine", nx=True, px=1000)
    for number in NUMBERS:
        with proxy.leading_to(number):
            run(PROGRAM, "exec", "native", "--endpoints", proxy.target.address, *ADMIN, "--", "true")


def test_the_proxy_can_end_the_tls_of_clients(cluster: SecuredCluster, stack: ExitStack) -> None:
    both = Path("proxy.pem").resolve()
    both.write_text(Path("node-1.pem").read_text() + Path("node-1.key").read_text())
    proxy = proxy_for(cluster)
    proxy.replace(f"bind {proxy.http.address}", f"bind {proxy.http.address} ssl crt {both}")
    proxy.replace("verifyhost node1", "verifyhost node-1.kunci")
    stack.enter_context(proxy).wait_for_checks()
    run(PROGRAM, "exec", "https", "--endpoints", f"https://{proxy.http.address}/kunci", *ADMIN, "--", "true")
