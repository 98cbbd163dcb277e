"""Options, errors, the clock and the package: what needs no server."""

import math
import pickle
from contextlib import closing
from datetime import timedelta
from importlib import metadata, resources
from typing import Any

import pytest

from kunci_client import (
    Certainty,
    Client,
    Closed,
    Invalid,
    KunciError,
    LockLost,
    Loss,
    Refused,
    Transferred,
)
from kunci_client._clock import SECOND, FasterClock
from kunci_client._options import want, want_all
from kunci_client.testing import TestServer
from support import DOCS

NOWHERE = "127.0.0.1:1"


@pytest.mark.parametrize("endpoints", ["", ",", "host", "host:0", "host:65536", "::1:7", "a b:1"])
def test_what_is_no_address_is_refused(endpoints: str) -> None:
    with pytest.raises(Invalid, match="expected host:port"):
        Client(endpoints)


def test_a_url_is_refused_without_being_repeated() -> None:
    with pytest.raises(Invalid, match="over the native protocol") as caught:
        Client("http://me:secret@host:7400")
    assert "secret" not in str(caught.value)


@pytest.mark.parametrize("name", ["", " a", "a\n", "a\x85b", "e\u0301", "\ud800", "é" * 129])
def test_a_name_that_breaks_the_rules_is_refused_before_anything_is_sent(name: str) -> None:
    with pytest.raises(Invalid, match="the resource name"):
        Client(NOWHERE).acquire(name)


@pytest.mark.parametrize("wait", [0, -1, math.nan, True, "30s"])
def test_a_wait_that_means_nothing_is_refused(wait: float) -> None:
    with pytest.raises(Invalid, match="wait is"):
        Client(NOWHERE).acquire("r", wait=wait)


@pytest.mark.parametrize("wait", [math.inf, 10**400, timedelta.max], ids=["inf", "int", "max"])
def test_an_endless_wait_has_no_limit(kunci: TestServer, wait: float) -> None:
    kunci.client().acquire("r", wait=wait).release()
    assert kunci.journal()[0].request.startswith("A r 30 0 ")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"certificate": "a"}, "name both"),
        ({"certificate": "a", "key": "b"}, "certificate needs TLS"),
        ({"ca": __file__}, "expected a PEM file"),
        ({"access_token": "secret words"}, "a single word"),
        ({"access_token_file": __file__}, "a single word"),
        ({"access_token_file": "missing"}, "read the access token"),
        ({"access_token": "secret", "access_token_file": "a"}, "use one of them"),
    ],
)
def test_unusable_credentials_are_refused(options: dict[str, Any], message: str) -> None:
    with pytest.raises(Invalid, match=message) as caught:
        Client(NOWHERE, **options)
    assert "secret words" not in str(caught.value)


def test_a_text_does_not_turn_best_effort_on() -> None:
    with pytest.raises(Invalid, match="expected True or False"):
        Client(NOWHERE, best_effort="false")  # type: ignore[arg-type]


def test_a_misspelled_option_is_refused() -> None:
    with pytest.raises(TypeError, match="'timeout'"):
        Client(NOWHERE).acquire("r", timeout=1)  # type: ignore[call-arg]


def test_one_name_is_not_taken_for_its_letters() -> None:
    with pytest.raises(TypeError, match="one string"):
        Client(NOWHERE).acquire_all("orders")


@pytest.mark.parametrize(
    ("resources", "options", "message"),
    [
        ([], {}, "no resources"),
        ([str(n) for n in range(17)], {}, "more than 16"),
        ([str(n).ljust(100, "%") for n in range(16)], {}, "shorter names"),
        (["a", "b", "a"], {}, "'a' twice"),
        (["a", "b"], {"shared": True}, "exclusively"),
        (["a"], {"shared": True, "permits": (1, 2)}, "one of them"),
        *((["a"], {"permits": bad}, "permits is") for bad in [(0, 2), (3, 2), (1.5, 2), 2]),
    ],
)
def test_a_kind_of_lock_that_cannot_work_is_refused_before_anything_is_sent(
    resources: list[str], options: dict[str, Any], message: str
) -> None:
    with closing(Client(NOWHERE)) as client, pytest.raises(Invalid, match=message):
        client.acquire_all(resources, **options)


def test_an_election_cannot_be_shared() -> None:
    with pytest.raises(Invalid, match="one leader"):
        Client(NOWHERE).election("r", shared=True)


def test_a_lease_id_from_outside_cannot_add_a_line() -> None:
    forged = Transferred(resources=["r"], lease_id="x" * 22 + "\nP", grant_token=7, token=7, ttl=30)
    with closing(Client(NOWHERE)) as client, pytest.raises(Invalid, match="malformed"):
        client.adopt(forged)


def test_a_timedelta_is_as_good_as_seconds() -> None:
    minute = timedelta(minutes=1)
    assert want("r", minute, {"ttl": minute}) == want("r", 60, {"ttl": 60})


def test_several_locks_are_ordered_by_their_bytes() -> None:
    wanted = want_all(["🔒", "\uff5e", "a", "B"], None, {})
    assert [wanted.resource, *wanted.also] == ["B", "a", "\uff5e", "🔒"]


@pytest.mark.parametrize(
    "error",
    [LockLost("r", 7, Loss.FORCED), Closed(Certainty.UNKNOWN), Refused("no", code="x", retry=2.0)],
)
def test_an_error_can_come_back_from_a_worker_process(error: KunciError) -> None:
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy), vars(copy)) == (type(error), str(error), vars(error))


def test_the_clock_counts_a_suspend_even_after_a_time_daemon_has_slowed_it() -> None:
    boot = raw = 0
    clock = FasterClock(lambda: boot * SECOND, lambda: raw * SECOND)
    boot, raw = 90, 100
    assert clock.now() == 100 * SECOND
    boot += 5
    assert clock.now() == 105 * SECOND


def test_the_package_has_its_types_and_licences_and_no_dependencies() -> None:
    package = metadata.distribution("kunci-client")
    assert all('; extra == "testing" and (' in needed for needed in package.requires or [])
    assert resources.files("kunci_client").joinpath("py.typed").is_file()
    for name in ("LICENSE-MIT", "LICENSE-APACHE"):
        assert package.read_text(f"licenses/{name}") == (DOCS.parent / name).read_text()
