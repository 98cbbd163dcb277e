"""A holder of Curator's mutex is paused for longer than its session, and then writes to a counter in Redis."""

import subprocess

import pytest
from cluster import kunci
from servers import HOST, Redis

ROUNDS = 2
WRITES = 3
FENCED = "FCALL kunci_do 2 kunci:fence:{count} count TOKEN"


@pytest.mark.parametrize("is_fenced", [True, False], ids=["fenced", "bare"])
def test_only_the_fence_keeps_the_count_exact(logs, nodes, stack, curator, kazoo, path, is_fenced):
    store = stack.enter_context(Redis(logs))
    redis = ["redis-cli", "-e", "-h", HOST, "-p", str(store.port)]
    subprocess.run([*redis, "FUNCTION", "LOAD", kunci("fence", "redis", "print")], check=True)
    subprocess.run([*redis, "SET", "count", "0"], check=True)
    read, write = (f"redis {store.port} " + (f"{FENCED} {verb}" if is_fenced else f"{verb} count") for verb in ("GET", "SET"))
    successor, late, tokens = curator(nodes[0]), [], []

    for turn in range(ROUNDS):
        zombie = curator(nodes[turn + 1], "timeout=3000")
        tokens.append(int(zombie.ask(f"acquire {path}")))
        stale = int(zombie.ask(read))
        zombie.pause()
        zombie.tell(f"{write} {stale + 1}")
        for _ in range(WRITES):
            tokens.append(int(successor.ask(f"acquire {path}")))
            assert successor.ask(f"{write} {int(successor.ask(read)) + 1}") == "OK"
            assert successor.ask("release") == "OK"
        zombie.resume()
        late.append(zombie.answer())
        zombie.hears("LOST")
        # Sequence numbers begin again under a new parent, and tokens must not.
        kazoo(nodes[0]).delete(path)

    assert tokens == sorted(set(tokens))
    assert late == ["KUNCI_REJECTED" if is_fenced else "OK"] * ROUNDS
    lost = ROUNDS * WRITES + late.count("OK") - int(successor.ask(read))
    assert lost == (0 if is_fenced else ROUNDS * WRITES)
