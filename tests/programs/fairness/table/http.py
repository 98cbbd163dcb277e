"""The rows of the HTTP interface. An answer is its status, the cookie that it sets, and the beginning of its body."""

import json
import re
from dataclasses import replace

from rows import KIB, RANGE_NAMES, Data, Filling, Row, Step, longest, names
from table import native
from table.native import BUSY, DOOMED_SECRET, FULL_QUEUE, HELD, HISTORY, LEASE, LEASES, NEW_SECRET, OWNER, SECRET, SESSION, SHARED

DEPTH = 64
NEW, REASON = longest("<unique>"), longest("reason")


def http(call: str, body: Data = None, *, of: str = "", query: str = "", expect: str = "200", size: int = 0, proof: str = "") -> Step:
    """`of` is the route's parameter, and `proof` has headers that replace the connection's access token."""
    target = re.sub(r"\{\w+\}", of, call) + (f"?{query}" if query else "")
    text = "" if body is None else body if isinstance(body, str) else json.dumps(body)
    return Step("http", (call,), [target, proof, text], expect, size)


def lock(action: str, body: Data = None, of: str = NEW, expect: str = "200") -> Step:
    return http(f"POST /locks/{{resource}}/{action}", body, of=of, expect=expect)


def session(action: str, body: Data, of: str = "<session>", size: int = 0) -> Step:
    return http(f"POST /sessions/{{sessionId}}/{action}", body, of=of, size=size)


def terraform(method: str) -> Step:
    return http(f"{method} /terraform/{{resource}}", {"ID": "<unique>", "Who": OWNER, "Info": KIB * 60}, of=NEW)


def events(query: str, expect: str, size: int) -> Step:
    return replace(http("GET /events", query=query, expect=expect, size=size), is_endless=True)


def refused(call: str, body: Data, code: str) -> Row:
    return Row(http(call, body, expect=f'4.*"code":"{code}"'), note="refused")


def put_role(name: str) -> Step:
    return http("PUT /access/roles/{role}", {"rules": [{"rights": ["lock"], "prefix": prefix} for prefix in names("", 64)]}, of=name)


def put_caller(name: str, roles: Data = (), identities: Data = ()) -> Step:
    return http("PUT /access/callers/{caller}", {"roles": roles, "identities": identities, "note": REASON}, of=name)


def put_token(caller: str) -> Step:
    return http("PUT /access/tokens/{id}", {"caller": caller, "sha256": "<unique>" * 8, "note": REASON}, of="<unique>" * 2)


def put_closure(name: str) -> Step:
    return http("PUT /closures/{id}", {"prefix": longest(f"closed/{name}"), "reason": REASON}, of=name)


ASKED: dict[str, Data] = {"clientId": OWNER, "requestId": longest("<unique>", 128), "leaseDurationMs": 3_600_000, "metadata": KIB}
GRANTED = r'200 .*"leaseId":"(?P<id>[^"]+)","fencingToken":(?P<granted>\d+)'
ACQUIRE, PROOF = lock("acquire", ASKED, expect=GRANTED), {"leaseId": "<id>"}
RENEWED = [f"A {name} 3600 try" for name in names("renewed/<filled>", 9999, 50)]
RENEWABLE = Filling([native.line(RENEWED, native.GRANT, '{{"resource":"{}","leaseId":"{}"}},')], is_used_up=True)
RENEWALS = f'{{"leases":[<collected>{{"resource":"{HELD}","leaseId":"<lease>"}}]}}'
EXPIRING = Filling([native.line([f"A {name} 30 try {native.LABELS}" for name in names("expiring/", 1000)], "A A")])
JOB_STARTS = [f"A {name} 3600 try owner={OWNER} every=86400" for name in names("jobs/<unique>", 1024)]
JOBS = Filling([native.line(JOB_STARTS, native.GRANT, "R {} {} done=true\n"), native.RELEASE], RANGE_NAMES // 1024)
CLOSURES = Filling([put_closure("<unique>")], 55)
WATCH = events("prefix=new", "200", 1)
AUDIT_END = http("GET /audit/scan", expect='200 .*"next":"(?P<end>[^"]+)"')
ROLES = names("role", 64, 16)
# The rest of each limit is for the rows' own roles and callers.
ACCESS = [
    # Each change looks for an administrator in order of name. This one keeps the filling quick.
    Filling([put_caller("admin", ["admin"]), put_token("admin")]),
    Filling([*map(put_role, ROLES), put_caller("ruled", ROLES)]),
    Filling([put_role("role<unique>")], 900, connections=8),
    Filling([put_caller("caller<unique>", ROLES[:1]), put_token("caller<unique>")], 9500, connections=64),
    Filling([http("DELETE /access/callers/{caller}", of="admin")]),
]
APPLIED = {one: {"roles": ROLES, "identities": names(f"uri:urn:{one}", 49, 150), "note": "<unique>"} for one in names("applied", 100, 16)}
# Each of its leases is ended by a commit of its own, so more wouldn't be ended within the row's time.
DOOMED_CALLER = [
    LEASES,
    Filling([put_caller("doomed", ["admin"])], is_used_up=True),
    Filling(
        [replace(native.ACQUIRE, collect="X {} {} owner=doomed caller=doomed\n"), native.collected("X", "A X")],
        8,
        is_used_up=True,
    ),
]
PLAIN = (
    "/ /ui/app.js /ui/app.css /ui/icon.svg /ui/licenses.txt /openapi.json /livez /readyz /cluster /cells /cells/addresses /policy /whoami"
)

LOCKS = [
    Row(ACQUIRE, lock("release", PROOF)),
    Row(
        http("POST /acquire", {**ASKED, "resources": [NEW, *names("<unique>", 15)]}, expect=GRANTED),
        http("DELETE /locks/{resource}", PROOF, of=NEW),
    ),
    Row(ACQUIRE, lock("transfer", {**PROOF, "toClientId": OWNER, "leaseDurationMs": 1000})),
    Row(ACQUIRE, lock("force-release", f'{{"fencingToken":<granted>,"now":true,"reason":"{REASON}"}}')),
    Row(ACQUIRE, lock("release", {**PROOF, "closeMs": 3_600_000}), lock("open", expect='200 {"opened":true,"revision')),
    Row(
        lock("acquire", {**ASKED, "everyMs": 86_400_000}, expect=GRANTED),
        lock("release", {**PROOF, "done": True}),
        http("GET /jobs/{resource}", of=NEW, expect='200 .*"state":"done"'),
        http("DELETE /jobs/{resource}", of=NEW, expect='200 {"removed":true,"revision'),
        needs=[JOBS],
    ),
    Row(
        lock("ended", PROOF, "ended<own>", '409 .*"lease_ended"').pipelined(DEPTH),
        setup=[lock("acquire", ASKED, "ended<own>", GRANTED), lock("release", PROOF, "ended<own>")],
    ),
    Row(lock("renew", {"leaseId": "<lease>"}, HELD).pipelined(DEPTH), needs=[LEASE]),
    Row(lock("cancel", {"clientId": OWNER, "requestId": longest("<own>", 128)}, SHARED).pipelined(DEPTH), needs=[FULL_QUEUE]),
    Row(http("POST /leases/renew", RENEWALS, expect='200 .*"renewed":true', size=1 << 20), needs=[LEASE, RENEWABLE], costly=True),
    Row(terraform("LOCK"), terraform("UNLOCK")),
    Row(terraform("POST"), terraform("DELETE")),
    Row(http("POST /fencing-rejections", {"resource": HELD, "token": 1, "current": 2}).pipelined(DEPTH), needs=[LEASE]),
    Row(
        http("POST /sessions", {"clientId": OWNER, "secret": NEW_SECRET}, expect=r'200 .*"sessionId":"(?P<id>\w+)"'),
        session("end", {"secret": NEW_SECRET}, "<id>"),
        needs=[native.SESSIONS],
    ),
    Row(session("keep", {"secret": SECRET}).pipelined(DEPTH), needs=SESSION),
    Row(session("leases", {"secret": SECRET}, size=800).pipelined(DEPTH), needs=SESSION),
    Row(session("end", {"secret": DOOMED_SECRET}, "<doomed>"), note="17,000 leases", needs=native.doomed_session(17)),
    Row(
        http("POST /sessions/{sessionId}/force-end", {"reason": REASON, "now": True}, of="<doomed>",
             expect="200|409 .*(_forced|unknown_session)"),
        note="17,000 leases",
        needs=native.doomed_session(17),
    ),
    Row(http("POST /guards/end", {"guard": DOOMED_SECRET}), note="17,000 leases", needs=native.doomed_session(17)),
]

READS = [
    *(Row(http(f"GET {path}").pipelined(DEPTH)) for path in PLAIN.split()),
    Row(http("GET /metrics", size=10_000).pipelined(DEPTH), needs=[LEASES, native.QUEUES, JOBS], costly=True),
    Row(http("GET /locks/{resource}", of=SHARED, size=100_000), needs=[FULL_QUEUE]),
    Row(http("GET /locks/{resource}/queue", of=SHARED, size=200_000), needs=[FULL_QUEUE]),
    Row(http("GET /locks", query="prefix=leases&limit=1000", size=1 << 20), needs=[LEASES], costly=True),
    Row(http("GET /jobs", query="prefix=jobs&limit=1000", size=500_000), note="a full page", needs=[JOBS]),
    Row(http("GET /jobs", query="attention=true", expect=r'200 {"jobs":\[\]'), note="no match", needs=[JOBS], costly=True),
    Row(http("GET /metrics/jobs", size=500_000), needs=[JOBS], costly=True),
    Row(http("GET /hot", query="limit=1000", size=1 << 20), needs=[native.QUEUES]),
    Row(http("GET /expiring", query="limit=1000", size=150_000), needs=[LEASES, EXPIRING]),
    Row(http("GET /sessions", query="limit=1000", size=200_000), needs=[native.SESSIONS]),
    Row(http("GET /sessions/{sessionId}", of="<session>", query="limit=1000", size=256_000), needs=SESSION),
    Row(http("GET /locks/{resource}/history", of=BUSY, size=25 << 20), needs=HISTORY, costly=True),
    Row(events("after=<oldest>", "200 .*event: ", 1 << 20), note="a full history", needs=HISTORY, costly=True),
    Row(WATCH.notifications("200 .*event: ", 4096), note="new events", setup=[WATCH], beside=[native.ACQUIRE, native.RELEASE]),
    Row(http("GET /audit", query="limit=1000", size=150_000), note="a full page", needs=[LEASES]),
    Row(http("GET /audit", query="owner=a", expect=r'200 .*"scannedBytes":\d{7}'), note="no match", needs=[LEASES], costly=True),
    Row(AUDIT_END, http("GET /audit/scan", query="before=<end>&limit=1000", size=150_000), note="a full page", needs=[LEASES]),
    Row(AUDIT_END, http("GET /audit/scan", query="before=<end>&owner=a"), note="no match", needs=[LEASES]),
    Row(http("GET /backup", size=16 << 20), needs=[LEASES], costly=True),
]

IMPORTED: Data = [{"redis": {"database": 0, "key": "YWJj", "valueType": "string", "parts": ["YWJj" * 990]}}] * 256

# Each address in these requests is that of one of the three nodes.
MEMBERS = [
    refused("POST /cluster/init", {}, "already_formed"),
    Row(http("POST /cluster/add", {"peer": "<peer>"}, expect='200 .*"already":true'), note="a member"),
    refused("POST /cluster/replace", {"nodeId": 99, "peer": "<peer>"}, "unknown_node"),
    refused("POST /cluster/remove", {"nodeId": 99}, "unknown_node"),
    refused("POST /cluster/transfer", {"to": 99}, "unknown_node"),
    Row(http("POST /cluster/raise-level", '{"featureLevel":<level>}', expect='200 .*"already":true'), note="the level in force"),
    Row(http("POST /cluster/token-floor", {"above": 0}, expect='200 .*"already":true'), note="a floor that is passed"),
    Row(http("POST /cluster/import/arrivals", {"system": "redis", "prefixes": ["a"]}, expect='200 .*"nodes"')),
    refused("POST /cluster/import", {"system": "redis", "prefixes": ["a"], "step": "copy", "items": IMPORTED}, "change_in_progress"),
    refused("GET /cells/candidate", None, "unsafe_change"),
    refused("POST /cells/add", {"name": "other", "candidate": KIB * 63}, "invalid"),
    refused("POST /cells/join", {"invitation": KIB * 1023}, "invalid"),
    refused("POST /cells/move", {"namespace": "leases", "to": "other"}, "not_enabled"),
    refused("POST /cells/preview", {"namespace": "leases", "to": "other"}, "not_enabled"),
    refused("POST /cells/remove", {"name": "other"}, "not_enabled"),
    refused("POST /cells/abort", {"namespace": "leases"}, "not_enabled"),
]

SETTINGS = [
    Row(http("GET /closures", size=25_000).pipelined(DEPTH), needs=[CLOSURES]),
    Row(
        http("PUT /closures/{id}", {"prefix": "queues/", "reason": REASON}, of="<lane>"),
        http("DELETE /closures/{id}", of="<lane>"),
        note="over 4,000 queues",
        needs=[CLOSURES, native.QUEUES],
    ),
    Row(
        http("GET /policy", expect=r'200 .*"policyRevision":(?P<read>\d+)'),
        http("PUT /policy", '{"replaces":<read>,"policy":{"closeMsMax":1<unique>}}').or_else('409 .*"policy_changed"'),
        needs=[LEASES, native.QUEUES],
    ),
    Row(http("DELETE /access/callers/{caller}", of="doomed", query="endLeases=true&now=true"), note="256 leases", needs=DOOMED_CALLER),
    Row(http("GET /access", size=16 << 20), needs=ACCESS, costly=True),
    Row(http("GET /access/check", query=f"caller=ruled&right=lock&resource={longest('')}").pipelined(DEPTH), needs=ACCESS),
    Row(http("PUT /access/mode", {"mode": "<mode>"}), needs=ACCESS),
    Row(
        http("PUT /access/mode", {"mode": "<mode>"}, expect=r'200 .*"accessRevision":(?P<read>\d+)'),
        http("POST /access/apply", f'{{"replaces":<read>,"putCallers":{json.dumps(APPLIED)}}}').or_else('409 .*"access_changed"'),
        needs=ACCESS,
        costly=True,
    ),
    Row(put_role("own<lane>"), http("DELETE /access/roles/{role}", of="own<lane>"), needs=ACCESS, costly=True),
    Row(
        put_caller("own<lane>", ROLES, names("uri:urn:<lane>", 64)),
        http("DELETE /access/callers/{caller}", of="own<lane>"),
        needs=ACCESS,
    ),
    Row(put_token("own<own>"), http("DELETE /access/tokens/{id}", of="<unique>" * 2), setup=[put_caller("own<own>")], needs=ACCESS),
    Row(
        http("POST /login", proof="Authorization: Bearer <token>\r\n", expect="200 (?P<cookie>[^;]+);"),
        # A caller's 101st login ends its oldest.
        http("POST /logout", proof="Cookie: <cookie>\r\nSec-Fetch-Site: same-origin\r\n").or_else("401"),
        needs=ACCESS,
    ),
]

ROWS = [*LOCKS, *READS, *MEMBERS, *SETTINGS]
