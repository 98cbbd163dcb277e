"""What happens to locks and to the command of --switch while the names are closed, and what the result warns of."""

import signal
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from cluster import Node
from importing import KUNCI, LOGS, PROGRAM, Import, Proxy, background, etcdctl, kazoo, repeatedly, run
from redis import Redis
from servers import HOST, until


def test_a_program_that_counts_under_a_lock_need_not_ask_for_the_counter(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", f"{prefix}locks/")
    proxy = stack.enter_context(Proxy(moved.old))
    client = Redis(HOST, proxy.port)

    def count(server: Redis) -> None:
        with server.lock(f"{prefix}locks/a", timeout=1):
            server.incr(f"{prefix}counters/a")

    repeatedly(stack, lambda: count(client))
    # The first call after the switch is then the one for the lock.
    with moved.until_step(4, "--prefix", f"{prefix}counters/", "--watch", "1s") as process:
        client = Redis(HOST, KUNCI.port)
        time.sleep(0.5)
        run("sh", "-c", proxy.switch)
        answer, said = process.communicate("\n")
    assert process.returncode == 0 and f"no client has tried {prefix}counters/" in answer, said


def renewed_lock(stack: ExitStack, prefix: str, seconds: int) -> tuple[Import, Proxy]:
    moved = Import(stack, "redis", prefix)
    proxy = stack.enter_context(Proxy(moved.old))
    lock = Redis(HOST, proxy.port).lock(f"{prefix}a", timeout=seconds, thread_local=False)
    lock.acquire()
    repeatedly(stack, lock.reacquire, pause=0.2)
    return moved, proxy


def test_the_address_is_switched_back_before_a_renewed_lock_expires(stack: ExitStack, prefix: str) -> None:
    moved, proxy = renewed_lock(stack, prefix, 4)
    said = moved(*proxy.both_ways, "--watch", "1s", "--quiet-for", "20s", code=1)
    assert all(part in said for part in [f"{prefix}a will soon expire", "was switched back", "nothing to undo"]), said
    time.sleep(2)
    assert Redis(HOST, moved.old.port).exists(f"{prefix}a")


@pytest.mark.parametrize("system", ["redis", "etcd"])
def test_the_address_is_not_switched_back_after_a_renewed_lock_has_expired(stack: ExitStack, prefix: str, system: str) -> None:
    if system == "redis":
        moved, proxy = renewed_lock(stack, prefix, 2)
    else:
        moved = Import(stack, system, prefix)
        proxy = stack.enter_context(Proxy(moved.old))
        background(stack, "etcdctl", "--endpoints", proxy.target.address, "lock", "--ttl", 3, f"{prefix}a")
        until("the holder", lambda: etcdctl(moved.old, "get", "--prefix", prefix))
    ways = ["--switch", f"{proxy.switch}; sleep 4.5; false", *proxy.both_ways[2:]]
    said = moved(*ways, "--watch", "2s", "--allow-lost-locks", code=1)
    assert all(part in said for part in ["isn't switched back", "stay closed", f"first stop the holders of {prefix}a"]), said
    assert f"are about to: {prefix}a" in moved("--abort", *proxy.both_ways[2:], "--allow-new-clients")


def test_an_abort_does_not_switch_back_while_etcd_clients_wait_with_expired_keys(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "etcd", prefix)
    proxy = stack.enter_context(Proxy(moved.old))
    lock = ["etcdctl", "--endpoints", proxy.target.address, "lock", "--ttl", 10, f"{prefix}a"]

    def keys() -> list[str]:
        return etcdctl(moved.old, "get", "--prefix", "--keys-only", prefix).split()

    with ExitStack() as clients:
        background(clients, *lock)
        until("the holder", keys)
        with moved.until_step(4, "--watch", "100ms", "--allow-lost-locks") as process:
            # This waiter comes after the import has last read the keys.
            background(clients, *lock)
            until("the waiter", lambda: len(keys()) == 2)
            queue = keys()
            run("sh", "-c", proxy.switch)
            assert "stay closed" in process.communicate("")[1]
        until("both leases expire", lambda: not keys())
        # etcdctl may have given up by now, which the import can't tell from this program's connection.
        background(clients, "etcdctl", "--endpoints", KUNCI.address, "watch", f"{prefix}a")
        said = moved("--abort", *proxy.both_ways[2:], code=1)
        assert all(part in said for part in [*queue, "isn't switched back", "--allow-lost-locks"]) and "address back" not in said, said
    said = moved("--abort", *proxy.both_ways[2:])
    assert all(part in said for part in [*queue, "can't see whether clients have stopped"]), said


@pytest.mark.parametrize("system", ["redis", "zookeeper"])
def test_an_abort_does_not_switch_back_while_a_holder_has_lost_its_lock(stack: ExitStack, prefix: str, system: str) -> None:
    if system == "redis":
        moved, proxy = renewed_lock(stack, prefix, 3)
        moved("--switch", f"{proxy.switch}; false", "--watch", "2s", code=1)
        until("the lock expires", lambda: not Redis(HOST, moved.old.port).exists(f"{prefix}a"))
    else:
        moved = Import(stack, system, prefix)
        proxy = stack.enter_context(Proxy(moved.old))
        holder, direct = kazoo(stack, proxy.target, timeout=6), kazoo(stack, moved.old)
        with moved.until_step(4, "--watch", "100ms") as process:
            holder.Lock(f"{prefix}a").acquire()
            run("sh", "-c", proxy.switch)
            assert "is held" in process.communicate("\n")[1]
        until("the session expires", lambda: not direct.get_children(f"{prefix}a"))
        until("the holder has a new session at kunci", lambda: holder.connected)
    said = moved("--abort", *proxy.both_ways[2:], code=1)
    assert all(part in said for part in ["isn't switched back", f"first stop the holders of {prefix}a"]), said
    assert "they are open" in moved("--abort", *proxy.both_ways[2:], "--allow-lost-locks")


@pytest.mark.parametrize("signals", [1, 2])
def test_the_switch_command_does_not_outlive_a_signal(stack: ExitStack, prefix: str, tmp_path: Path, signals: int) -> None:
    moved, began, switched = Import(stack, "redis", prefix), tmp_path / "began", tmp_path / "switched"
    with moved.until_step(4, "--watch", "100ms", "--switch", f"sh -c 'touch {began}; sleep 2; touch {switched}'; true") as process:
        until("the command", began.exists)
        for _ in range(signals):
            process.send_signal(signal.SIGTERM)
            time.sleep(0.2)
        assert process.wait() == 128 + signal.SIGTERM and switched.exists() == (signals == 1)
    time.sleep(2)
    assert switched.exists() == (signals == 1) and "may still run" in moved("--abort")


def test_a_lock_that_is_taken_and_expires_during_the_switch_is_copied(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    moved("--watch", "100ms", "--switch", f"sleep 2; redis-cli -p {moved.old.port} SET {prefix}a holder PX 1000; sleep 1.5")
    assert Redis(HOST, KUNCI.port).get(f"{prefix}a") == b"holder"


def test_a_lock_whose_holder_has_disconnected_is_named_in_the_result(stack: ExitStack, prefix: str) -> None:
    moved = Import(stack, "redis", prefix)
    with moved.until_step(2, "--switch", "true", "--watch", "1s", "--allow-unseen-clients") as process:
        run("redis-cli", "-p", moved.old.port, "SET", f"{prefix}a", "job", "NX", "EX", 60)
        assert f"the holder of {prefix}a has disconnected" in process.communicate()[0] and process.returncode == 0


def test_clients_that_the_old_server_never_had_are_named_in_the_result(stack: ExitStack, prefix: str) -> None:
    moved, client = Import(stack, "redis", prefix), Redis(HOST, KUNCI.port)
    with moved.until_step(4, "--watch", "100ms", "--quiet-for", "1s") as process:
        repeatedly(stack, lambda: client.incr(prefix))
        assert "nobody used the names at --from" in process.communicate("\n")[0] and process.returncode == 0


def test_a_restore_warns_of_an_unfinished_import(stack: ExitStack, prefix: str, tmp_path: Path) -> None:
    node = stack.enter_context(Node(LOGS))
    save = f"{PROGRAM} backup save {tmp_path}/during --endpoints {node.address}"
    Import(stack, "redis", prefix)("--watch", "100ms", "--switch", save, "--endpoints", node.address)
    node.command("backup", "save", str(tmp_path / "after"))
    for name in ("during", "after"):
        said = run(PROGRAM, "backup", "restore", tmp_path / name, "--data", tmp_path / f"{name}.data")
        assert ("saved during an import" in said) == (name == "during"), said
