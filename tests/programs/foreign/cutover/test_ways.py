"""Programs contend behind HAProxy while an import stops after its switch, and the operator takes one of the two ways."""

import os
import socket
from contextlib import ExitStack
from pathlib import Path

import pytest
from importing import Import, Proxy, kazoo, run
from redis import Redis
from servers import Target
from test_cut_over import SYSTEMS, accepted, start
from turns import Turns


def connect(stack: ExitStack, system: str, target: Target) -> None:
    """Connects as a program that takes no lock yet."""
    if system == "redis":
        stack.enter_context(Redis(target.host, target.port)).ping()
    elif system == "zookeeper":
        kazoo(stack, target)
    else:
        # The preface of HTTP/2.
        idle = stack.enter_context(socket.create_connection((target.host, target.port)))
        idle.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0")
        idle.recv(64)


@pytest.mark.parametrize("way", ["forward", "back", "by-itself"])
@pytest.mark.parametrize("program", ["redis-py", "etcdctl", "kazoo"])
def test_both_ways_keep_one_holder(stack: ExitStack, tmp_path: Path, prefix: str, program: str, way: str) -> None:
    moved = Import(stack, SYSTEMS[program], prefix)
    moved.argv += [*accepted(program), "--allow-switch-back"]
    proxy, busy = stack.enter_context(Proxy(moved.old)), Turns(tmp_path / "busy", 3)
    start(stack, program, proxy.target, prefix, busy)
    busy.wait_for(10)
    undo = ["--switch-back", proxy.back] if way == "by-itself" else []
    said = moved("--switch", f"{proxy.switch}; sleep 1; false", "--watch", "2s", *undo, code=1)
    assert ("was switched back" if undo else "shutdown sessions server") in said
    # A refused abort takes seconds, after which the import may rightly refuse to go on with etcdctl's short leases.
    if not undo and (program, way) != ("etcdctl", "forward"):
        assert "--allow-new-clients" in moved("--abort", code=1)
    if way == "back" and program == "etcdctl":
        # The leases run out during the refused aborts, so the operator has to follow this advice.
        assert "first stop the holders" in said and "the clients that wait for them" in said
        run("pkill", "-KILL", "--parent", os.getpid(), "--exact", "etcdctl")
    if way == "back":
        # A connection that has reached kunci stays there when only the old server is enabled again.
        with ExitStack() as staying:
            connect(staying, SYSTEMS[program], proxy.target)
            run("sh", "-c", proxy.back.replace("shutdown sessions server", "enable server"))
            assert "is still connected" in moved("--abort", code=1)
        run("sh", "-c", proxy.back)
        moved("--abort")
    if way != "forward":
        busy.wait_for(20)
    assert "imported" in moved("--switch", proxy.switch, "--watch", "2s")
    busy.wait_for(20)
    for file in busy.files:
        busy.wait_for(1, file)
    busy.judge()
    print(f"measured {len(busy.lines('started'))} turns without an overlap")
