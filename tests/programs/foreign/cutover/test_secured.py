"""Old servers with TLS, client certificates and passwords, and a kunci that requires access."""

import socket
from contextlib import ExitStack
from pathlib import Path

import pytest
import servers
from cluster import Node
from importing import AT_ONCE, KUNCI, LOGS, PROGRAM, Import, etcdctl, run
from redis import Redis
from servers import HOST

PASSWORD = "s3cr:t @/%"


@pytest.fixture(autouse=True)
def files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    for arguments in (["ca"], ["node", "1", "--host", HOST], ["client", "mover"]):
        run(PROGRAM, "cert", *arguments, "--dir", ".")
    Path("password").write_text(f"\ufeff{PASSWORD}\r\n")
    Path("wrong").write_text(f"{PASSWORD}x")


class TlsEtcd(servers.Etcd):
    def spawn(self, argv: list[str]) -> None:
        argv[argv.index("--listen-client-urls") + 1] += f",https://{HOST}:{self.port + 2}"
        super().spawn([*argv, "--cert-file=node-1.pem", "--key-file=node-1.key", "--trusted-ca-file=ca.pem", "--client-cert-auth"])


class TlsZooKeeper(servers.ZooKeeper):
    JAR = ":".join([servers.ZooKeeper.JAR, *map(str, Path("/usr/share/java").glob("netty-*Final.jar"))])

    def spawn(self, argv: list[str]) -> None:
        Path("both.pem").write_text(Path("node-1.key").read_text() + Path("node-1.pem").read_text())
        settings = [f"secureClientPort={self.port + 2}", f"secureClientPortAddress={HOST}", "ssl.hostnameVerification=false"]
        settings += ["ssl.keyStore.location=both.pem", "ssl.trustStore.location=ca.pem"]
        settings += ["serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory"]
        Path(argv[-1]).write_text("\n".join([Path(argv[-1]).read_text(), *settings]))
        super().spawn(argv)

    def answers(self) -> bool:
        with socket.create_connection((HOST, self.port + 2)):
            return super().answers()


def import_over_tls(moved: Import, *wrong_passwords: str) -> None:
    moved.argv[moved.argv.index("--from") + 1] = f"{HOST}:{moved.old.port + 2}"
    # No program shows that a proxy ends the TLS which kunci lacks.
    moved.argv += [*AT_ONCE, "--allow-unseen-clients"]
    moved.argv += ["--from-user", "root", "--from-cert", "client-mover.pem", "--from-key", "client-mover.key"]
    said = moved("--from-password-file", "password", code=69)
    assert "UnknownIssuer" in said
    for file in wrong_passwords:
        said += moved("--from-ca", "ca.pem", "--from-password-file", file, code=1)
    assert "s3cr" not in said + moved("--from-ca", "ca.pem", "--from-password-file", "password")


def test_redis_is_read_by_a_user_who_cannot_write(stack: ExitStack, tmp_path: Path, prefix: str) -> None:
    server = servers.Redis(LOGS)
    tls = {"port": server.port + 2, "cert-file": tmp_path / "node-1.pem", "key-file": tmp_path / "node-1.key", "protocols": "TLSv1.2"}
    server.options = [*(str(word) for name in tls for word in (f"--tls-{name}", tls[name])), "--tls-ca-cert-file", f"{tmp_path}/ca.pem"]
    moved, old = Import(stack, "redis", prefix, server), Redis(HOST, server.port)
    old.execute_command("ACL", "SETUSER", "root", "on", f">{PASSWORD}", "~*", "+@read", "+info", "+ping", "+monitor", "+client|list")
    old.set(prefix, "value")
    import_over_tls(moved, "wrong")
    assert Redis(HOST, KUNCI.port).get(prefix) == b"value"
    for scheme, code in [("redis", 1), ("other", 2)]:
        url = f"{scheme}://root:s3cr@{moved.old.address}"
        assert "s3cr" not in run(PROGRAM, "import", "redis", "--from", url, "--prefix", f"x{prefix}", "--json", code=code)


def test_etcd_is_read_with_a_password(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "etcd", prefix, TlsEtcd(LOGS))
    for words in (["put", prefix, "value"], ["user", "add", f"root:{PASSWORD}"], ["auth", "enable"]):
        etcdctl(moved.old, *words)
    import_over_tls(moved, "wrong")
    assert "value" in etcdctl(KUNCI, "get", prefix)


def test_zookeeper_is_read_over_tls(stack: ExitStack, prefix: str) -> None:
    import_over_tls(Import(stack, "zookeeper", prefix, TlsZooKeeper(LOGS)))


def secured_node(stack: ExitStack) -> Node:
    node = Node(LOGS, "--wait-for-cluster", "--tls-cert", "node-1.pem", "--tls-key", "node-1.key")
    node.access = ("--ca", "ca.pem")
    stack.enter_context(node).command("cluster", "init", "--admin-token-file", "admin")
    node.access += ("--access-token-file", "admin")
    for caller, rule in [("worker", "lock prefix jobs/"), ("forcer", "force prefix jobs/"), ("operator", "cluster")]:
        node.command("access", "role", "put", f"of-{caller}", "--rule", rule)
        node.command("access", "caller", "put", caller, "--role", f"of-{caller}")
        node.command("access", "token", "new", caller, "--file", caller)
    return node


def test_an_import_needs_two_rights_and_leaves_the_locks_to_their_holders(stack: ExitStack) -> None:
    node, moved = secured_node(stack), Import(stack, "redis", "jobs/")
    Redis(HOST, moved.old.port).set("jobs/a", "holder", px=600_000)
    moved.argv += [*AT_ONCE, "--allow-unseen-clients", "--endpoints", node.address, "--ca", "ca.pem", "--access-token-file"]
    assert "`cluster`" in moved("forcer", code=1) and "`force`" in moved("operator", code=1)
    moved("admin")
    worker = Redis(HOST, node.port, ssl=True, ssl_ca_certs="ca.pem", password=Path("worker").read_text().strip())
    assert worker.pexpire("jobs/a", 60_000) and worker.delete("jobs/a")


def test_a_token_floor_needs_its_right_and_survives_a_restart(stack: ExitStack) -> None:
    node = secured_node(stack)
    floor = [PROGRAM, "token-floor", 2**51, "--endpoints", node.address, "--ca", "ca.pem", "--access-token-file"]
    assert "`cluster`" in run(*floor, "forcer", code=1)
    run(*floor, "operator")
    node.kill()
    node.start()
    assert node.command("acquire", "a")["fencingToken"] > 2**51
    assert "operator" in run(PROGRAM, "audit", "--data", node.data.name, "--kind", "revision_raised", "--json")
