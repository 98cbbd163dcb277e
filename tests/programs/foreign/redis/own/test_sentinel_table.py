"""Sends each command in the table of a real sentinel to that sentinel, and without a token to a node that requires one."""

import re
import socket
from collections.abc import Iterator
from contextlib import ExitStack

import pytest
import redis
from cluster import Cluster
from conftest import LOGS, require_access
from room import FOREIGN
from servers import HOST, Redis
from test_replies import Sentinel, read

SECRET = "jobs/secret"
ABOUT_A_MASTER = ("CKQUORUM", "GET-MASTER-ADDR-BY-NAME", "INFO-CACHE", "MASTER", "REPLICAS", "SENTINELS", "SLAVES")
# The arguments of the commands that need some.
ARGUMENTS = {
    "AUTH": "wrong",
    "CLIENT CACHING": "YES",
    "CLIENT NO-EVICT": "ON",
    "CLIENT NO-TOUCH": "ON",
    "CLIENT SETINFO": "LIB-NAME test",
    "CLIENT SETNAME": "test",
    "CLIENT TRACKING": "ON OPTIN",
    "PSUBSCRIBE": "*",
    "SUBSCRIBE": "+odown",
} | {f"SENTINEL {word}": "kunci" for word in ABOUT_A_MASTER}
# Their replies describe the server or the connection, so only the type is the same. test_replies.py compares the fields of masters.
DESCRIPTIONS = re.compile(r"AUTH|HELLO|INFO|ROLE|COMMAND.*|.* HELP|CLIENT (ID|INFO)|SENTINEL (.*MASTER.*|MYID|CKQUORUM|INFO-CACHE)")


@pytest.fixture(scope="module")
def ports(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[int, int]]:
    """Those of kunci, where a lock is held, and of Redis' sentinel."""
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster(LOGS, size=1))
        node = cluster.nodes[0]
        token = require_access(cluster, tmp_path_factory.mktemp("tokens"), "lock prefix jobs/")
        holder = stack.enter_context(redis.Redis(HOST, node.port, password=token, client_name=SECRET))
        assert holder.set(SECRET, SECRET, ex=300)
        real = stack.enter_context(Sentinel(LOGS, stack.enter_context(Redis(LOGS)).port))
        assert ask(real.port, "SENTINEL SET kunci quorum 1") == (b"+OK",)
        yield node.port, real.port


def ask(port: int, *commands: str) -> object:
    """The reply to the last command."""
    with socket.create_connection((HOST, port), timeout=30) as connection, connection.makefile("rb") as file:
        connection.sendall(b"".join(redis.Connection().pack_commands([command.split() for command in commands])))
        return [read(file) for _ in commands][-1]


def type_of(reply: object) -> bytes:
    return bytes(reply[0][:1]) if isinstance(reply, list | tuple) else b"$"


def table(port: int) -> set[str]:
    names = ask(port, "COMMAND LIST")
    assert isinstance(names, list)
    return {name.decode().upper().replace("|", " ") for name in names[1:]}


def refused_by_the_manual() -> set[str]:
    page = (FOREIGN / "../../../contributing/sentinel.md").read_text()
    section = page.split("| refused | why |\n")[1].split("\n\n")[0]
    return {name for row in section.splitlines() for name in re.findall("`(.+?)`", row.split("|")[1])}


@pytest.mark.parametrize("version", [2, 3])
def test_each_command_is_served_unless_the_manual_says_why_not(ports: tuple[int, int], version: int) -> None:
    names, refused, differing = table(ports[1]), refused_by_the_manual(), []
    assert refused < names
    for name in sorted(names):
        commands = [f"HELLO {version}", "CLIENT TRACKING ON OPTIN", f"{name} {ARGUMENTS.get(name, '')}"]
        ours = ask(ports[0], *commands)
        assert SECRET not in str(ours), name
        if {name, name.split()[0]} & refused:
            assert re.search("-NOAUTH|-ERR unknown", str(ours)), name
            continue
        theirs = ask(ports[1], *commands)
        if (type_of(ours) != type_of(theirs)) if DESCRIPTIONS.fullmatch(name) else (ours != theirs):
            differing.append(f"{name}: {ours!s:.200}, expected {theirs!s:.200}")
    assert not differing, "\n".join(differing)


def test_every_other_command_needs_a_token(ports: tuple[int, int]) -> None:
    others = table(ports[0]) - table(ports[1]) - {"QUIT", "RESET"}
    assert "GET" in others
    for name in [*others, "SUBSCRIBE", "PSUBSCRIBE"]:
        assert ask(ports[0], f"{name} {SECRET}") == (b"-NOAUTH Authentication required.",), name


def test_a_node_calls_itself_a_sentinel(ports: tuple[int, int]) -> None:
    for port in ports:
        with redis.Redis(HOST, port) as client:
            assert client.info()["redis_mode"] == "sentinel"
        assert "b'mode', b'sentinel', b'modules'" in str(ask(port, "HELLO 2"))
        assert str(ask(port, "ROLE")).startswith("[b'*2', b'sentinel', [b'*2', ")
    ours, theirs = (re.sub(r"name=\w+|:\d+,", "", str(ask(port, "INFO sentinel"))) for port in ports)
    assert ours == theirs
