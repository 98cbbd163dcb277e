"""All nodes have one time of day, whatever the wall clock of one of them shows."""

import time

import pytest
import redis
from cluster import Node
from conftest import PROGRAMS, formed
from servers import HOST


@pytest.mark.parametrize("seconds", [60, -60])
def test_the_time_is_right_and_grows_across_steps_and_a_new_leader(stack, tmp_path, seconds):
    offsets = iter([seconds, 0, 0])

    class ShiftedNode(Node):
        def shift(self, offset):
            (tmp_path / "next").write_text(f"{offset:+}\n")
            return (tmp_path / "next").rename(tmp_path / str(self.port))

        def spawn(self, argv):
            fake = [f"LD_PRELOAD={PROGRAMS['faketime']}", f"FAKETIME_TIMESTAMP_FILE={self.shift(next(offsets))}"]
            super().spawn(["env", *fake, "FAKETIME_NO_CACHE=1", "FAKETIME_DONT_FAKE_MONOTONIC=1", *argv])

    nodes, times = formed(stack, node=ShiftedNode).nodes, [(0, 0)]

    def check(nodes, wrong_by):
        for node, offset in zip(nodes, wrong_by, strict=True):
            began, shown = time.time(), node.metric("kunci_wall_time_seconds")
            assert began - 2 < shown - offset < time.time() + 2, "the false clock has no effect: a static kunci ignores LD_PRELOAD"
        for client in [redis.Redis(HOST, node.port) for node in nodes] * 3:
            began = time.time()
            times.append(client.time())
            assert times[-1] > times[-2]
            assert began - 5 < times[-1][0] < time.time() + 5
            assert client.set("k", "v", exat=times[-1][0] + 30)
            assert 10 < client.ttl("k") < 40
            assert abs(client.expiretime("k") - times[-1][0] - 30) < 10

    check(nodes, [seconds, 0, 0])
    nodes[1].shift(seconds)
    check(nodes, [seconds, seconds, 0])
    # The first node has formed the cluster, and leads it.
    nodes[0].kill()
    check(nodes[1:], [seconds, 0])
