"""Which requests HAProxy delivers. Fake nodes show that, because a real node may refuse a late or repeated request by itself."""

import socket
import time
from contextlib import ExitStack

import pytest
from fake_node import FakeNode, accept_packets, drop_packets
from haproxy import BACKENDS, HAProxy
from importing import LOGS, Proxy
from servers import HOST, Target, free_block, until

# The TCP port passes any bytes on, so this serves for both ports.
WRITE = b"POST /locks/x/release HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"
each_backend = pytest.mark.parametrize("backend", BACKENDS)


@pytest.fixture
def nodes(stack: ExitStack) -> list[FakeNode]:
    return [FakeNode(stack) for _ in range(3)]


@pytest.fixture
def proxy(stack: ExitStack, nodes: list[FakeNode]) -> HAProxy:
    started: HAProxy = stack.enter_context(HAProxy(LOGS, [node.target for node in nodes], None))
    started.wait_for_checks()
    return started


def send(proxy: HAProxy, backend: str) -> socket.socket:
    client = socket.create_connection((HOST, proxy.http.port if backend == "kunci" else proxy.port))
    client.sendall(WRITE)
    return client


def receive(connection: socket.socket) -> bytes:
    """The next bytes, or none if the connection has ended."""
    connection.settimeout(20)
    try:
        return connection.recv(4096)
    except ConnectionError:
        return b""


def has_failed(client: socket.socket) -> bool:
    return receive(client)[:10] in (b"", b"HTTP/1.1 5")


@each_backend
def test_a_write_without_an_answer_is_not_repeated(proxy: HAProxy, nodes: list[FakeNode], backend: str) -> None:
    with proxy.leading_to(1):
        client, served = send(proxy, backend), nodes[0].requests.get(timeout=20)
    served.close()
    assert has_failed(client)
    assert all(node.requests.empty() for node in nodes)


@each_backend
def test_a_node_that_is_not_ready_for_2_s_loses_its_clients(proxy: HAProxy, nodes: list[FakeNode], backend: str) -> None:
    with proxy.leading_to(1):
        client, served = send(proxy, backend), nodes[0].requests.get(timeout=20)
    began, nodes[0].status = time.monotonic(), 503
    assert has_failed(client) and not receive(served)
    assert time.monotonic() - began >= 2
    clients = [send(proxy, backend) for _ in range(6)]
    until("all requests at the other nodes", lambda: sum(node.requests.qsize() for node in nodes[1:]) == len(clients), 20)


@each_backend
def test_a_write_is_dropped_if_its_client_leaves_before_a_node_is_reached(proxy: HAProxy, nodes: list[FakeNode], backend: str) -> None:
    proxy.command("disable health kunci/node1")
    drop_packets(nodes[0].listener)
    # The first connection goes to the first node.
    send(proxy, backend).close()
    time.sleep(2)
    assert all(node.requests.empty() for node in nodes)


@each_backend
@pytest.mark.parametrize("end", ["marked-down", "client-leaves", "unacknowledged"])
def test_a_failed_write_does_not_arrive_when_the_network_returns(proxy: HAProxy, nodes: list[FakeNode], backend: str, end: str) -> None:
    with proxy.leading_to(1):
        client, served = send(proxy, backend), nodes[0].requests.get(timeout=20)
        served.sendall(b"HTTP/1.1 204 \r\n\r\n")
        assert receive(client)
        drop_packets(served)
        client.sendall(WRITE)
        until("the write at the proxy", lambda: proxy.statistic(backend, "scur")[0] == "1")
    if end == "marked-down":
        proxy.command("set server kunci/node1 health down")
    if end == "client-leaves":
        client.close()
        # Long enough for the proxy to notice, and well below its limit for unacknowledged bytes.
        time.sleep(0.7)
    else:
        assert has_failed(client)
    accept_packets(served)
    # If the proxy's machine has forgotten the connection, it answers these keep-alive probes with a reset.
    served.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    served.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 3)
    assert not receive(served)


def test_no_client_reaches_kunci_while_the_old_server_is_down(stack: ExitStack, nodes: list[FakeNode]) -> None:
    proxy = stack.enter_context(Proxy(Target(HOST, free_block()), [node.target for node in nodes]))
    proxy.wait_for_checks()
    end = time.monotonic() + 4
    while time.monotonic() < end:
        assert has_failed(send(proxy, "locks"))
    assert all(node.requests.empty() for node in nodes)
