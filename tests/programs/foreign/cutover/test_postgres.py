"""Patroni moves from etcd with its default timing. A member works for as long as its PostgreSQL accepts writes."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
import test_patroni
from importing import KUNCI, Import, Proxy, etcdctl
from servers import until
from test_patroni import Member, members, replicate  # noqa: F401
from turns import Turns
from work import report

TTL = 30


class ProxiedMember(Member):
    def start(self) -> None:
        config = json.loads(self.config.read_text())
        config["etcd3"] = {"hosts": config["etcd3"]["host"], "use_proxies": True}
        config["bootstrap"]["dcs"] = {"ttl": TTL}
        self.config.write_text(json.dumps(config))
        super().start()  # type: ignore[no-untyped-call]


@pytest.fixture(scope="module")
def behind_proxy() -> Iterator[tuple[Import, Proxy]]:
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        moved = Import(stack, "etcd", "/service/")
        proxy = stack.enter_context(Proxy(moved.old))
        patch.setattr(test_patroni, "ENDPOINT", proxy.target.address)
        patch.setattr(test_patroni, "Member", ProxiedMember)
        yield moved, proxy


def test_the_primary_stays(behind_proxy: tuple[Import, Proxy], request: pytest.FixtureRequest, stack: ExitStack, tmp_path: Path) -> None:
    (moved, proxy), (first, second) = behind_proxy, request.getfixturevalue("members")
    replicate("writes", first, second)
    turns = Turns(tmp_path / "primary", 2)

    def write(file: str) -> None:
        time.sleep(0.2)
        if (first, second)[turns.files.index(file)].sql("INSERT INTO writes VALUES ('more')"):
            report(file, "working" if turns.lines("started", file) else "started")

    turns.start(stack, write)
    config, started = first.ctl("show-config"), first.sql("SELECT pg_postmaster_start_time()")
    print(moved("--switch", proxy.switch))
    time.sleep(TTL + 5)
    assert first.is_primary() and first.sql("SELECT pg_postmaster_start_time()") == started
    assert [("/leader" in etcdctl(server, "get", "--prefix", "/service/")) for server in (moved.old, KUNCI)] == [False, True]
    assert second.ctl("show-config") == config
    print(f"measured {len(turns.lines('working'))} writes, and a pause of {turns.longest_pause():.1f} s")
    first.kill()
    until("the failover", lambda: turns.lines("working", turns.files[1]), seconds=3 * TTL)
    turns.judge()
