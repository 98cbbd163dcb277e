"""The rows of etcd's gRPC and JSON gateway. Requests have the gateway's form, but without base64.

An answer is `200` or the name of a gRPC error, and then its JSON. A large gRPC response isn't decoded, and has only a size.
"""

from collections.abc import Sequence
from dataclasses import replace

from rows import KIB, RANGE_NAMES, VALUE, Data, Filling, Row, Step, longest, names
from table.http import DEPTH, http


def rpc(method: str, *messages: Data, expect: str = "200", size: int = 0) -> Step:
    return Step("etcd", (method,), messages, expect, size, answers=len(messages), is_endless=method in ("Watch", "Observe"))


def by_gateway(step: Step) -> Step:
    return replace(step, wire="gateway")


def both(*steps: Step, note: str = "", needs: Sequence[Filling] = (), costly: bool = False) -> list[Row]:
    return [Row(*steps, note=note, needs=needs, costly=costly), Row(*map(by_gateway, steps), note=note, needs=needs)]


def under(prefix: str, **options: Data) -> Data:
    return {"key": f"{prefix}/", "range_end": f"{prefix}0", **options}


def txn(*operations: Data, compare: Data = (), size: int = 0) -> Step:
    return rpc("Txn", {"compare": compare, "success": operations}, size=size)


def puts(prefix: str, value: str = "", lease: Data = 0) -> Step:
    return txn(*({"request_put": {"key": key, "value": value, "lease": lease}} for key in names(prefix, 256)))


def keys(prefix: str, count: int, value: str = "") -> Filling:
    return Filling([puts(f"{prefix}/<unique>", value)], count // 256)


def doomed(count: int) -> list[Filling]:
    return [replace(keys("doomed", count), is_used_up=True)]


def grant(lease: Data) -> Step:
    return rpc("LeaseGrant", {"TTL": 3600, "ID": lease})


def nested(depth: int) -> Data:
    inner = [nested(depth - 1)] if depth else [PUT]
    return {"request_txn": {"compare": [{"key": key, "version": 0} for key in names(f"absent/{depth}", 6)], "success": inner}}


OWN, QUEUE = longest("etcd/<own>"), longest("queue/<filled><own>", 220)
PUT: Data = {"request_put": {"key": OWN, "value": VALUE}}
MOST = [keys("keys/most", RANGE_NAMES, KIB)]
MORE = [*MOST, keys("keys/more", 4096)]
LEASE = [Filling([grant(1)])]
FULL_LEASE = [Filling([grant(2)]), Filling([puts("leased/<unique>", lease=2)], 4)]
LEASES = [Filling([by_gateway(grant(0))], RANGE_NAMES, connections=128)]
HISTORY = [
    Filling([rpc("Put", {"key": "history/first"}, expect=r'200 .*"revision":"(?P<oldest>\d+)"')], is_used_up=True),
    Filling([puts("history/")], 250, is_used_up=True),
]
CAMPAIGN = rpc("Campaign", {"name": QUEUE, "lease": 1, "value": VALUE}, expect=r'200 .*"rev":"(?P<won>\d+)"')
LEADER: Data = {"name": QUEUE, "key": f"{QUEUE}/1", "rev": "<won>", "lease": 1}
CREATED = '200 (?!.*"canceled").*"created":true'
WATCH = rpc("Watch", *[{"create_request": under("fired", prev_kv=True)}] * 64, expect=CREATED)
WHOLE_RANGE = rpc("Range", under("keys/most", sort_order="DESCEND", sort_target="VALUE"), size=20 << 20)

ROWS = [
    Row(WHOLE_RANGE, needs=MOST, costly=True),
    Row(by_gateway(WHOLE_RANGE), needs=MOST, costly=True),
    *both(rpc("Range", under("keys"), size=21 << 20), note="20,480 keys", needs=MORE),
    Row(rpc("Range", under("keys/most", count_only=True), expect='200 .*"count":"16384"'), note="a count", needs=MOST),
    Row(rpc("Range", under("keys", count_only=True), expect='200 .*"count":"20480"'), note="a larger count", needs=MORE, costly=True),
    *both(rpc("Put", {"key": OWN, "value": VALUE, "prev_kv": True})),
    *both(puts("batch/<lane>", KIB), note="256 puts"),
    *both(txn({"request_range": under("keys/most")}, PUT, size=20 << 20), note="a range and a put", needs=MOST, costly=True),
    Row(txn({"request_range": under("keys/most", limit=1, sort_target="CREATE")}, PUT, size=1024), note="the oldest key", needs=MOST),
    Row(txn(nested(32)), note="nested"),
    *both(
        rpc("DeleteRange", under("doomed", prev_kv=True), size=4 << 20).or_else('200 (?!.*"deleted")'),
        needs=doomed(RANGE_NAMES),
        costly=True,
    ),
    Row(rpc("DeleteRange", under("doomed"), expect='200 .*"deleted"').or_else("200"), note="20,480 keys", needs=doomed(20_480)),
    Row(rpc("Watch", *({"create_request": {"key": key}} for key in names("absent/", 4096)), expect=CREATED), note="4,096 watches"),
    *both(
        rpc("Watch", {"create_request": under("history", start_revision="<oldest>", prev_kv=True)}, size=64 << 10),
        note="a full history",
        needs=HISTORY,
    ),
    Row(WATCH.notifications("200", 4096), note="64 watches each, which fire", setup=[WATCH], beside=[puts("fired/", KIB)], costly=True),
    Row(grant("1<unique>"), rpc("LeaseRevoke", {"ID": "1<unique>"}), needs=LEASES),
    Row(
        rpc("LeaseRevoke", {"ID": "3<lane>"}).or_else("NOT_FOUND"),
        note="1,024 keys",
        needs=[Filling([grant("3<lane>"), *(puts(f"revoked/<lane>{part}", lease="3<lane>") for part in range(4))], 8, connections=8)],
    ),
    Row(rpc("LeaseKeepAlive", *[{"ID": 2}] * 256, expect='200 .*"TTL":"3600"'), needs=FULL_LEASE),
    *both(rpc("LeaseTimeToLive", {"ID": 2, "keys": True}, size=256 << 10), needs=FULL_LEASE),
    *both(rpc("LeaseLeases", {}, size=10 * RANGE_NAMES), needs=LEASES, costly=True),
    Row(rpc("Lock", {"name": QUEUE, "lease": 1}), rpc("Unlock", {"key": f"{QUEUE}/1"}), needs=LEASE),
    Row(grant("1<unique>"), rpc("Lock", {"name": "<filled>", "lease": "1<unique>"}), rpc("LeaseRevoke", {"ID": "1<unique>"})),
    Row(CAMPAIGN, rpc("Resign", {"leader": LEADER}), needs=LEASE),
    Row(rpc("Proclaim", {"leader": LEADER, "value": VALUE}), setup=[CAMPAIGN], needs=LEASE),
    *(Row(rpc(method, {"name": "keys/most"}, size=1024), note="16,384 candidates", needs=MOST) for method in ("Leader", "Observe")),
    *(Row(rpc(method, {}).pipelined(16)) for method in ("Alarm", "Status", "MemberList")),
    Row(rpc("Authenticate", {"password": "<token>"}).pipelined(16)),
    Row(http("GET /version").pipelined(DEPTH)),
]
