"""Cut-overs behind HAProxy to three nodes with TLS and access tokens."""

import json
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import pytest
import servers
from cluster import Cluster, Node
from importing import LOGS, PROGRAM, Import, Proxy, etcdctl, kazoo, repeatedly, run
from redis import Redis
from servers import HOST, TEST, Profile, Target
from test_cut_over import SYSTEMS, accepted, etcd_login, start
from turns import Turns

PREFIXES = {"redis": "/redis/", "etcd": "/etcd/", "zookeeper": "/znodes/"}
ADMIN = ["--ca", "ca.pem", "--access-token-file", "admin.token"]


class SecuredCluster:
    """Its caller `worker` may lock under the prefixes `/redis/`, `/etcd/` and `znodes/`, and `stranger` may lock elsewhere."""

    def __init__(self, stack: ExitStack, profile: Profile = TEST) -> None:
        cluster = Cluster(LOGS, profile=profile)
        cluster.secure(Path.cwd())
        self.nodes = stack.enter_context(cluster).nodes
        self.flags = ["--endpoints", cluster.endpoints, *ADMIN]
        for caller, prefixes in [("worker", ["/redis/", "/etcd/", "znodes/"]), ("stranger", ["other/"])]:
            self.command("access", "role", "put", caller, *(word for one in prefixes for word in ("--rule", f"lock prefix {one}")))
            self.command("access", "caller", "put", caller, "--role", caller)
            self.command("access", "token", "new", caller, "--file", caller)

    def command(self, *arguments: object) -> str:
        return run(PROGRAM, *arguments, *self.flags)

    def old(self, stack: ExitStack, system: str) -> Import:
        """Redis and ZooKeeper take any password."""
        moved = Import(stack, system, PREFIXES[system])
        moved.argv += self.flags
        return moved

    def proxy(self, stack: ExitStack, old: Target, ca: Path | None) -> Proxy:
        proxy: Proxy = stack.enter_context(Proxy(old, [node.target for node in self.nodes], ca))
        return proxy


@pytest.fixture
def cluster(stack: ExitStack, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> SecuredCluster:
    monkeypatch.chdir(tmp_path)
    # At the default cost, a busy machine checks a password for longer than etcdctl waits.
    monkeypatch.setenv("ETCD_BCRYPT_COST", "4")
    return SecuredCluster(stack)


def token(caller: str) -> str:
    return Path(caller).read_text().strip()


def require_passwords(moved: Import, *passwords: str) -> None:
    """etcd's clients send their password only if the server asks for one."""
    Path("root").write_text("secret")
    for login in ["root:secret", *(etcd_login(password)[1] for password in passwords)]:
        etcdctl(moved.old, "user", "add", login)
        etcdctl(moved.old, "user", "grant-role", login.split(":")[0], "root")
    etcdctl(moved.old, "auth", "enable")
    moved.argv += ["--from-user", "root", "--from-password-file", "root"]


def test_a_proxy_without_tls_is_found_before_the_switch_or_switched_back(stack: ExitStack, cluster: SecuredCluster) -> None:
    moved = cluster.old(stack, "redis")
    proxy = cluster.proxy(stack, moved.old, None)
    assert "no program has used" in moved("--switch", proxy.switch, "--watch", "100ms", code=1)
    client = Redis(HOST, proxy.port)
    repeatedly(stack, lambda: client.incr("/redis/count"))
    for options in (["--dry-run"], ["--switch", proxy.switch]):
        said = moved(*options, "--watch", "1s", code=1)
        assert "let the proxy add TLS" in said and "nothing was switched" in said
    said = moved(*proxy.both_ways, "--watch", "1s", code=1)
    # No node passes this proxy's checks.
    assert "no client has asked" in said and "was switched back" in said
    assert Redis(HOST, proxy.port).incr("/redis/count") > 1


def test_a_proxy_with_tls_only_for_its_checks_is_switched_back(stack: ExitStack, cluster: SecuredCluster, tmp_path: Path) -> None:
    moved = cluster.old(stack, "redis")
    proxy = Proxy(moved.old, [node.target for node in cluster.nodes], tmp_path / "ca.pem")
    proxy.enable("default-server no-ssl")
    client = Redis(HOST, stack.enter_context(proxy).port)
    repeatedly(stack, lambda: client.incr("/redis/count"))
    said = moved(*proxy.both_ways, "--watch", "1s", code=1)
    assert "came without TLS" in said and "was switched back" in said
    assert Redis(HOST, proxy.port).incr("/redis/count") > 1


@pytest.mark.parametrize("program", ["redis-py", "etcdctl", "kazoo"])
def test_one_program_that_is_refused_stops_the_import(stack: ExitStack, cluster: SecuredCluster, tmp_path: Path, program: str) -> None:
    system = SYSTEMS[program]
    moved = cluster.old(stack, system)
    proxy, good = cluster.proxy(stack, moved.old, tmp_path / "ca.pem"), Turns(tmp_path / "good", 1)
    cases = [("wrong", "wrong", "refused"), ("other", token("stranger"), "`lock`"), ("none", None, "refused")]
    if system == "etcd":
        cases.pop()
        require_passwords(moved, token("worker"), token("stranger"), "wrong")
    start(stack, program, proxy.target, PREFIXES[system], good, password=token("worker"))
    for name, password, seen in cases:
        with ExitStack() as running:
            bad = Turns(tmp_path / name, 1)
            start(running, program, proxy.target, PREFIXES[system], bad, password=password)
            for turns in (good, bad):
                turns.wait_for(2)
            said = moved(*proxy.both_ways, *accepted(program), "--watch", "1s", "--quiet-for", "3s", code=1)
            assert all(part in said for part in [seen, "--allow-refused-clients", "was switched back"]), said
    good.wait_for(2)
    good.judge()


def test_three_cut_overs_a_backup_and_a_restore_in_a_row(stack: ExitStack, cluster: SecuredCluster, tmp_path: Path) -> None:
    password, ca, proxies = token("worker"), tmp_path / "ca.pem", {}
    login = etcd_login(password)
    for program in ("redis-py", "etcdctl", "kazoo"):
        system = SYSTEMS[program]
        moved, busy = cluster.old(stack, system), Turns(tmp_path / system, 3)
        proxy = proxies[system] = cluster.proxy(stack, moved.old, ca)
        if system == "etcd":
            # These two keys share their token.
            lease = int(etcdctl(moved.old, "lease", "grant", 30).split()[1], 16)
            puts = [{"request_put": {"key": key, "lease": lease}} for key in ("L2V0Y2QvYQ==", "L2V0Y2QvYg==")]
            servers.http(moved.old.port, "/v3/kv/txn", {"success": puts})
            require_passwords(moved, password)
            repeatedly(stack, partial(etcdctl, proxy.target, *login, "lease", "keep-alive", "--once", f"{lease:x}"), pause=2)
        with ExitStack() as running:
            start(running, program, proxy.target, PREFIXES[system], busy, password=password)
            busy.wait_for(10)
            assert "has accepted" in moved("--switch", proxy.switch, *accepted(program))
            busy.wait_for(10)
        busy.judge()
    cluster.command("backup", "save", "backup")
    counted = Redis(HOST, proxies["redis"].port, password=password).incrby("/redis/redis-count", 10)
    last_token = json.loads(cluster.command("acquire", "last", "--json"))["fencingToken"]

    for node in cluster.nodes:
        node.kill()
    restored = stack.push(Node(LOGS, *cluster.nodes[0].options))
    restored.access = cluster.nodes[0].access
    run(PROGRAM, "backup", "restore", "backup", "--data", restored.data.name, "--close-for", "1s")
    restored.start()
    assert restored.command("acquire", "/etcd/a", "--wait", "50s")["fencingToken"] > last_token
    new = stack.enter_context(Proxy(Target(HOST, servers.free_block()), [restored.target], ca))
    run("sh", "-c", new.switch)
    assert Redis(HOST, new.port, password=password).incr("/redis/redis-count") > counted
    etcdctl(new.target, *login, "lock", "/etcd/after", "true")
    keeper = kazoo(stack, new.target, auth_data=[("digest", f"worker:{password}")])
    assert keeper.exists("/znodes/zookeeper") and keeper.Lock("/znodes/zookeeper").acquire(timeout=50)
