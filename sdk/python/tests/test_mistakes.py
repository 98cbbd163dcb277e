"""An argument of a wrong type is refused with its name and what is expected."""

import asyncio
from collections.abc import Callable
from typing import Any

import pytest

from kunci_client import AsyncClient, Client, Invalid, Transferred
from kunci_client.testing import TestServer
from support import called, holder, on_loop

TOKEN = "kunci_0123456789abcdef_secret"
MALFORMED: Any = {"resources": ["r"], "lease_id": 1, "grant_token": "1", "token": "1", "ttl": 30}
CALLS: dict[str, Callable[[Any], Any]] = {
    "resource name is of type int: expected a str": lambda client: client.acquire(42),
    "resource name is of type bytes": lambda client: client.status(b"r"),
    "resources is of type NoneType": lambda client: client.acquire_all(None),
    "owner is of type int": lambda client: client.acquire("r", owner=7),
    "ttl is '30s'.*30 or 0.5, or a timedelta": lambda client: client.acquire("r", ttl="30s"),
    "shared is 'false'": lambda client: client.acquire("r", shared="false"),
    "metadata is of type dict": lambda client: client.acquire("r", metadata={}),
    "1026 bytes: expected at most 1024": lambda client: client.acquire("r", metadata="é" * 513),
    "prefix has a surrogate": lambda client: client.list("\ud800"),
    "after is '7': expected a revision": lambda client: client.watch(after="7"),
    "lease is of type dict": lambda client: client.adopt({}),
    "expected a str and two int": lambda client: client.adopt(Transferred(**MALFORMED)),
    "body is of type NoneType": lambda client: client.election("r").run(None),
    "needs the name of a resource": lambda client: client.lock(print),
}


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@on_loop
async def test_an_argument_of_a_wrong_type_is_named(kunci: TestServer, kind: Any) -> None:
    client = kind(kunci.endpoint)
    for message, call in CALLS.items():
        with pytest.raises((TypeError, Invalid), match=message):
            await called(call, client)
    lock = await called(client.acquire, "r")
    with pytest.raises(TypeError, match="callback is of type NoneType"):
        lock.on_lost(None)
    with pytest.raises(TypeError, match="nothing would await"):
        lock.on_lost(asyncio.sleep)
    await called(lock.release)
    await called(client.close)


def test_a_wrong_stop_or_timeout_is_named(kunci: TestServer) -> None:
    client: Any = kunci.client()
    with pytest.raises(TypeError, match="stop is of type bool"):
        client.acquire("r", stop=True)
    with client.lock("r") as lock, pytest.raises(TypeError, match="timeout is of type str"):
        lock.lost.wait("1s")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"endpoints": 7400}, "endpoints is of type int"),
        ({"hooks": {}}, "hooks is of type dict"),
        ({"endpoints": [("host", 7400)]}, "an endpoint is of type tuple"),
        ({"endpoints": "me:secret@host:7400"}, "expected host:port"),
        ({"ca": True}, "ca is of type bool"),
        ({"clock": 5}, "clock is of type int"),
        ({"access_token": TOKEN.encode()}, "access_token is of type bytes"),
        ({"access_token_file": TOKEN}, "access_token_file isn't a path"),
        ({"ca": "a", "certificate": "b", "key": "-----BEGIN secret"}, "key isn't a path"),
    ],
)
def test_a_wrong_option_is_named_without_its_secret(options: Any, message: str) -> None:
    with pytest.raises((TypeError, Invalid), match=message) as caught:
        Client(**{"endpoints": "127.0.0.1:1", **options})
    assert "secret" not in str(caught.value)


@on_loop
async def test_the_wrong_kind_of_with_names_the_right_one() -> None:
    plain: Any = Client("127.0.0.1:1")
    awaiting: Any = AsyncClient("127.0.0.1:1")
    with pytest.raises(TypeError, match="needs `async with`"), awaiting.lock("r"):
        pass
    with pytest.raises(TypeError, match="needs a plain `with`"):
        async with plain.lock("r"):
            pass


@on_loop
async def test_a_coroutine_that_the_body_did_not_await_is_refused(kunci: TestServer) -> None:
    async def body(*_: object) -> object:
        return asyncio.sleep(0)

    async with AsyncClient(kunci.endpoint) as client:
        with pytest.raises(TypeError, match="await it in the body"):
            await client.lock("r")(body)()
        with pytest.raises(TypeError, match="await it in the body"):
            await client.election("r").run(body)
    assert holder(kunci) is None
