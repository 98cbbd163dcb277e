"""Clients with their default settings keep, release and hand on a lock when the node that the sentinels name fails."""

from contextlib import ExitStack

import pytest
from conftest import PROGRAMS, Actor, formed, require_access
from servers import until


@pytest.fixture(scope="module", params=["killed", "cut off, with a password only for the master"])
def actors(request, tmp_path_factory):
    with ExitStack() as stack:
        cluster = formed(stack)
        token = "" if request.param == "killed" else require_access(cluster, tmp_path_factory.mktemp("tokens"), "lock prefix jobs/")
        actors = {library: Actor(cluster, library, token) for library in PROGRAMS}
        for library, actor in actors.items():
            assert [actor.ask(f"{client} try jobs/{library}") for client in (0, 1)] == ["true", "false"], library
        assert actors["redisson"].ask("0 try jobs/awaited") == actors["redisson"].ask("1 wait jobs/awaited") == "true"
        leader, _ = cluster.split("leader")
        if request.param == "killed":
            leader.kill()
        else:
            leader.is_cut = True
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
