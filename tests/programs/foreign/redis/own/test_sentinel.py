"""Clients with their default settings keep, release and hand on a lock when nodes fail."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest
import redis
from cluster import Cluster, Node
from conftest import MASTER, PROGRAMS, Actor, formed, require_access
from servers import HOST, until

# Longer than the time to authenticate, after which a node closes other connections without a token.
OUTAGE_SECONDS = 12
# By default the first three don't listen to their sentinels, and keep a silent connection for a minute or for ever.
# go-redis keeps the sentinel that has answered first, which may be the paused node.
STAY_WITH_PAUSED = ("ioredis", "lettuce", "predis", "go-redis")


def named_by(node: Node) -> str | None:
    with redis.Redis(HOST, node.port, decode_responses=True) as sentinel, suppress(redis.BusyLoadingError):
        return "{}:{}".format(*sentinel.execute_command("SENTINEL GET-MASTER-ADDR-BY-NAME", MASTER))
    return None


def kill_leader(cluster: Cluster, _actors: dict[str, Actor]) -> None:
    cluster.split("leader")[0].kill()


def cut_leader_off(cluster: Cluster, _actors: dict[str, Actor]) -> None:
    cluster.split("leader")[0].is_cut = True


def pause_leader(cluster: Cluster, actors: dict[str, Actor]) -> None:
    """The node wakes when all clients that can leave it have renewed their locks elsewhere."""
    leader, _ = cluster.split("leader")
    with ThreadPoolExecutor(len(actors)) as pool, ExitStack() as pause:
        leader.pause()
        pause.callback(leader.resume)
        renewals = {library: pool.submit(answered, actor, f"0 renew jobs/{library}") for library, actor in actors.items()}
        for library in renewals.keys() - STAY_WITH_PAUSED:
            assert renewals[library].result(60) == "true", library


def pause_follower(cluster: Cluster, _actors: dict[str, Actor]) -> None:
    cluster.split("follower")[0].pause()


def lose_quorum_for_a_while(cluster: Cluster, actors: dict[str, Actor]) -> None:
    def keep_renewing(library: str) -> None:
        while cluster.nodes[0].is_cut:
            actors[library].ask(f"0 renew jobs/{library}")
            time.sleep(0.5)

    with ThreadPoolExecutor(len(actors)) as pool:
        cluster.nodes[0].is_cut = cluster.nodes[1].is_cut = True
        renewals = pool.map(keep_renewing, actors)
        time.sleep(OUTAGE_SECONDS)
        cluster.nodes[0].is_cut = cluster.nodes[1].is_cut = False
        list(renewals)


@pytest.fixture(scope="module", params=[kill_leader, cut_leader_off, pause_leader, pause_follower, lose_quorum_for_a_while])
def actors(request, tmp_path_factory):
    fault = request.param

    def first_sentinel(library: str) -> str:
        # Predis stays with a sentinel that answers, and most clients have no timeout for one that is paused.
        return "follower" if fault in (pause_leader, pause_follower) or (fault, library) == (cut_leader_off, "predis") else "leader"

    with ExitStack() as stack:
        cluster = formed(stack)
        # The clients have a password only for the master.
        token = "" if fault is kill_leader else require_access(cluster, tmp_path_factory.mktemp("tokens"), "lock prefix jobs/")
        actors = {}
        for library in PROGRAMS:
            actors[library] = Actor(cluster, library, token, first_sentinel(library))
            assert [actors[library].ask(f"{client} try jobs/{library}") for client in (0, 1)] == ["true", "false"], library
        if redisson := actors.get("redisson"):
            assert redisson.ask("0 try jobs/awaited") == redisson.ask("1 wait jobs/awaited") == "true"
        fault(cluster, actors)
        yield actors


def answered(actor, order):
    """Some clients report a broken connection before they use the next one, as they do with Redis."""

    def answer():
        text = actor.ask(order)
        print(order, text)
        return text in ("true", "false") and text

    return until(order, answer, 30, 0.5)


@pytest.mark.parametrize("library", PROGRAMS)
def test_a_lock_is_kept_released_and_handed_on(actors, library):
    actor, name = actors[library], f"jobs/{library}"
    assert answered(actor, f"0 renew {name}") == "true"
    assert answered(actor, f"1 try {name}") == "false"
    assert actor.ask(f"0 release {name}") == actor.ask(f"1 try {name}") == "true"
    if library == "redisson":
        assert actor.ask("0 release jobs/awaited") == actor.ask("1 woken jobs/awaited") == "true"


def test_sentinels_stop_naming_a_paused_leader(stack: ExitStack) -> None:
    cluster = formed(stack)
    paused, _ = cluster.split("leader")
    others = [node for node in cluster.nodes if node is not paused]
    paused.pause()
    until("both name one of them", lambda: {named_by(node) for node in others} in [{node.address} for node in others])
    paused.resume()
    until("the woken node agrees", lambda: {named_by(node) for node in cluster.nodes} in [{node.address} for node in cluster.nodes])
