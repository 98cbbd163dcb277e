"""kazoo and Curator on a node that requires TLS and access tokens. The caller `worker` may lock only below jobs/own/."""

import socket

import pytest
from cluster import Node, kunci
from kazoo.exceptions import AuthFailedError, NoAuthError
from kazoo.handlers.threading import KazooTimeoutError
from servers import HOST, until


@pytest.fixture
def node(logs, tmp_path, stack):
    # Java looks up the name of an address, and expects that name in the certificate.
    for arguments in (["ca"], ["node", "1", "--host", HOST, "--host", socket.getnameinfo((HOST, 0), 0)[0]], ["client", "worker"]):
        kunci("cert", *arguments, "--dir", tmp_path)
    tls = ["--tls-cert", tmp_path / "node-1.pem", "--tls-key", tmp_path / "node-1.key", "--client-ca", tmp_path / "ca.pem"]
    node = stack.enter_context(Node(logs, "--wait-for-cluster", *tls))
    node.access = ("--ca", tmp_path / "ca.pem")
    node.command("cluster", "init", "--admin-token-file", tmp_path / "admin.token")
    node.access += ("--access-token-file", tmp_path / "admin.token")
    node.command("access", "role", "put", "own", "--rule", "lock prefix jobs/own/")
    node.command("access", "caller", "put", "worker", "--role", "own", "--identity", "uri:urn:kunci:caller:worker")
    node.command("access", "token", "new", "worker", "--file", tmp_path / "worker.token")
    node.command("access", "mode", "required")
    return node


@pytest.fixture
def digest(node, tmp_path):
    return lambda caller: f"{caller}:{(tmp_path / f'{caller}.token').read_text().strip()}"


@pytest.fixture
def secure_kazoo(node, kazoo, tmp_path):
    return lambda **options: kazoo(node.address, use_ssl=True, ca=str(tmp_path / "ca.pem"), **options)


@pytest.fixture
def secure_curator(node, curator, tmp_path):
    netty = "zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty"
    tls = [netty, "zookeeper.client.secure=true", f"zookeeper.ssl.trustStore.location={tmp_path}/ca.pem"]
    return lambda *options: curator(node.address, *tls, *options)


@pytest.mark.parametrize("proof", ["token", "certificate"])
def test_kazoo_keeps_to_its_prefix_across_a_reconnect(node, secure_kazoo, digest, tmp_path, proof):
    certificate = {"certfile": str(tmp_path / "client-worker.pem"), "keyfile": str(tmp_path / "client-worker.key")}
    client = secure_kazoo(**({"auth_data": [("digest", digest("worker"))]} if proof == "token" else certificate))
    lock, states = client.Lock("/jobs/own/a"), []
    assert lock.acquire(timeout=10)
    secure_kazoo(auth_data=[("digest", digest("admin"))]).create("/jobs/other", b"private")

    def check_limits():
        for call in (client.get, client.get_children, client.delete, lambda path: client.create(f"{path}/a", ephemeral=True)):
            with pytest.raises(NoAuthError):
                call("/jobs/other")
        with pytest.raises(NoAuthError):
            client.set("/jobs", b"above the prefix")

    check_limits()
    client.add_listener(states.append)
    node.kill()
    node.start()
    until("the client is back", lambda: "CONNECTED" in states)
    assert "LOST" not in states
    check_limits()
    assert client.get_children(lock.path) == [lock.node]
    lock.release()
    assert client.get_children(lock.path) == []


def test_curator_keeps_to_its_prefix_across_a_reconnect(node, secure_curator, digest):
    client = secure_curator(f"digest={digest('worker')}")
    assert client.ask("acquire /jobs/other") == "NOAUTH"
    token = int(client.ask("acquire /jobs/own/a"))
    assert client.ask("watch-children /jobs/own/a") == "OK"
    node.kill()
    node.start()
    client.hears("RECONNECTED")
    assert int(client.ask("token")) == token
    assert client.ask("release") == "OK"
    client.hears("NodeChildrenChanged /jobs/own/a")
    assert client.ask("acquire /jobs/other") == "NOAUTH"
    assert "LOST" not in client.events
    assert digest("worker").partition(":")[2] not in node.log.read_text()


def test_kazoo_may_prove_itself_after_connecting(secure_kazoo, digest):
    client = secure_kazoo()
    client.add_auth("digest", digest("worker"))
    assert client.Lock("/jobs/own/a").acquire(timeout=10)


def test_a_client_without_proof_gets_no_lock(secure_kazoo, secure_curator):
    with pytest.raises(NoAuthError):
        secure_kazoo().create("/jobs", ephemeral=True)
    assert secure_curator().ask("acquire /jobs/own/a") == "NOAUTH"


def test_a_wrong_token_fails(secure_kazoo, secure_curator):
    with pytest.raises(AuthFailedError):
        secure_kazoo().add_auth("digest", "worker:wrong")
    secure_curator("digest=worker:wrong").hears("AuthFailed")


def test_kazoo_gets_a_response_behind_a_notification_without_a_ping(secure_kazoo, digest):
    # Its first ping is due after about 13 s.
    client = secure_kazoo(timeout=40, auth_data=[("digest", digest("admin"))])
    client.create("/watched")
    client.get("/watched", watch=lambda _: None)
    assert client.set_async("/watched", b"new").get(timeout=8).version == 1


def test_a_client_without_tls_gets_no_session(node, kazoo):
    with pytest.raises(KazooTimeoutError):
        kazoo(node.address, seconds=2)
