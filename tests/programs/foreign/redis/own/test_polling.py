"""A waiter of kvtools/redis, which repeats `SET NX` without a pause once its keyspace subscription is refused."""

import socket
import subprocess
import time
from contextlib import ExitStack, suppress

import redis
from cluster import Node, background, copy
from conftest import LOGS, PROGRAMS
from servers import HOST, until


def relay(listener: socket.socket, node: Node, attempts: list[float]) -> None:
    """Passes connections on to the node, and notes the time of each `SET`."""

    def link(near: socket.socket) -> None:
        with suppress(OSError), near, socket.create_connection((HOST, node.port)) as far:
            background(copy, far, near, [])
            while data := near.recv(65536):
                attempts.extend([time.monotonic()] * data.count(b"\r\nset\r\n"))
                far.sendall(data)

    with suppress(OSError):
        while True:
            background(link, listener.accept()[0])


def test_a_waiter_is_slowed_down_and_gets_its_turn(stack: ExitStack) -> None:
    node, listener = stack.enter_context(Node(LOGS)), stack.enter_context(socket.create_server((HOST, 0)))
    attempts: list[float] = []
    background(relay, listener, node, attempts)
    holder = redis.Redis(HOST, node.port)
    assert holder.set("jobs/report", "{}", nx=True, ex=300)
    waiter = stack.enter_context(subprocess.Popen([*PROGRAMS["kvtools"], f"{HOST}:{listener.getsockname()[1]}", "jobs/report"]))
    stack.callback(waiter.kill)

    until("100 attempts", lambda: len(attempts) > 100)
    # A slow machine only makes this longer.
    assert attempts[100] - attempts[60] >= 40 * 0.05
    holder.delete("jobs/report")
    assert waiter.wait(60) == 0
