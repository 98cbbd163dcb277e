"""The same calls of etcd's lock and election services, as curl makes them, against etcd and against kunci."""

import base64
import json
import urllib.error
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest
from servers import Etcd, http, until


@pytest.fixture(scope="module")
def etcd(logs):
    with Etcd(logs) as server:
        yield server.target


@pytest.fixture(params=["etcd", "kunci"])
def calls(request, etcd, kunci_target):
    return Calls(request.param, etcd if request.param == "etcd" else kunci_target)


class Calls:
    """Calls about one name."""

    def __init__(self, system, target):
        self.system, self.port, self.plain = system, target.port, f"jobs/{uuid.uuid4()}"
        self.name = encoded(self.plain)

    def post(self, path, **body):
        return http(self.port, f"/v3/{path}", body)

    def grant(self, seconds=60):
        return self.post("lease/grant", TTL=seconds)["ID"]

    def queue(self):
        found = self.post("kv/range", key=encoded(f"{self.plain}/"), range_end=encoded(f"{self.plain}0"))
        return found.get("kvs", [])


def encoded(text):
    return base64.b64encode(text.encode()).decode()


@pytest.mark.parametrize("service", ["lock/lock", "election/campaign"], ids=["Lock", "Campaign"])
def test_only_etcd_grants_to_a_waiter_whose_lease_ran_out(calls, tell, service):
    first = calls.grant()
    calls.post(service, name=calls.name, lease=first)
    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(calls.post, service, name=calls.name, lease=calls.grant(3))
        until("the waiter queues", lambda: len(calls.queue()) == 2)
        until("its lease runs out", lambda: len(calls.queue()) == 1)
        calls.post("kv/lease/revoke", ID=first)
        calls.post(service, name=calls.name, lease=calls.grant())
        refusal = waiter.exception()
    assert refusal is None or isinstance(refusal, urllib.error.HTTPError), refusal
    what = f"an error: {json.load(refusal)['message']}" if refusal else "granted, and so is the next caller: two holders"
    tell(f"a waiter's lease runs out in {service}", calls.system, what)
    assert bool(refusal) == (calls.system == "kunci")


@pytest.mark.parametrize("compares", [False, True], ids=["by key", "by revision"])
def test_only_on_etcd_a_repeated_unlock_hits_the_next_hold_of_its_lease(calls, tell, compares):
    lease = calls.grant()
    key = calls.post("lock/lock", name=calls.name, lease=lease)["key"]
    (mine,) = calls.queue()

    def unlock():
        if compares:
            is_mine = {"key": key, "target": "CREATE", "result": "EQUAL", "create_revision": mine["create_revision"]}
            calls.post("kv/txn", compare=[is_mine], success=[{"request_delete_range": {"key": key}}])
        else:
            calls.post("lock/unlock", key=key)

    unlock()
    assert not calls.queue()
    calls.post("lock/lock", name=calls.name, lease=lease)
    unlock()
    is_held = bool(calls.queue())
    how = "a transaction on the key's create revision" if compares else "Unlock"
    what = "still held" if is_held else "the successor's lock is gone"
    tell(f"{how} is repeated after the same lease has locked again", calls.system, what)
    assert is_held == (compares or calls.system == "kunci")
