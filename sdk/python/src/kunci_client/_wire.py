"""The lines of the native protocol: requests to bytes, and bytes to answers.

`tests/vectors/wire.txt` specifies them for all kunci libraries. No `repr` and no error here
shows a line, because lines hold lease ids, secrets and access tokens.
"""

import base64
import re
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime
from functools import lru_cache
from typing import TypeAlias
from urllib.parse import unquote_to_bytes

from ._names import METADATA_BYTES_MAX, is_address
from ._options import Mode, Schedule, Wait

LINE_BYTES_MAX = 4_096
POOL_LINE_BYTES_MAX = 65_536
# A grant may name all members of a pool.
ANSWER_BYTES_MAX = POOL_LINE_BYTES_MAX + LINE_BYTES_MAX
TOKEN_MAX = 2**53 - 1
LEASE_ENDS = frozenset({"released", "expired", "forced", "abandoned", "transferred"})
SLOTS = 1_024
VERSION = 3

_TAG_MAX = 2**64 - 1
_RESULTS = frozenset("ARNCQTHMWPLEBKIFU")
_OPS_WITH_KEY = frozenset("ANRCQX")
_OPS_WITHOUT_KEY = frozenset("HPBKIF?")
_RESERVED = re.compile(r"[\x00-\x20\x7f%=#,]")
_BADLY_CODED = re.compile(r"[\x00-\x20\x7f=#,]|%(?![0-9a-fA-F]{2})")
_NUMBER = re.compile(r"0|[1-9][0-9]{0,19}")
_LEASE_ID = re.compile(r"[A-Za-z0-9_-]{22}")
_SESSION_ID = re.compile(r"[0-9a-f]{1,16}")
_SLOT_RANGE = re.compile(r"([0-9]{1,4})(?:-([0-9]{1,4}))?")
# A renewal, the first grant of an exclusive lock and a release, with a key that needs no decoding.
_KEY, _POSITIVE = r"([^\x00-\x20\x7f%=#,]{1,256})", r"([1-9][0-9]{0,18})"
_USUAL_RENEWAL = re.compile(rf"N N {_KEY} ttl_ms={_POSITIVE} at=[0-9.]+ #{_POSITIVE}")
_USUAL_GRANT = re.compile(
    rf"A A {_KEY} token={_POSITIVE} lease=({_LEASE_ID.pattern}) ttl_ms={_POSITIVE} req=[^ ]+"
    rf" at=[0-9.]+ #{_POSITIVE}"
)
_USUAL_RELEASE = re.compile(rf"R R {_KEY} at=[0-9.]+ #{_POSITIVE}")


@dataclass(slots=True)
class Request:
    resource: str | None
    text: str = field(repr=False)

    def line(self, tag: int) -> bytes:
        return f"{self.text} #{tag}\n".encode()

    def is_acquire(self) -> bool:
        return self.text.startswith("A ")

    def is_begin(self) -> bool:
        return self.text.startswith("B ")

    def bytes_max(self) -> int:
        """Returns the length of the line with the longest tag, without its line feed."""
        return len(self.line(_TAG_MAX)) - 1


@dataclass(slots=True)
class Proof:
    """What a request shows to act in a session."""

    session: str
    secret: str = field(repr=False)


PING = Request(None, "P")
LONGEST_PROOF = Proof("f" * 16, "A" * 22)


def hello(access_token: str | None) -> Request:
    proof = "" if access_token is None else f" token={_encode(access_token)}"
    return Request(None, f"H {VERSION}{proof}")


def acquire(
    resource: str,
    *,
    ttl_ms: int,
    wait_ms: Wait | int,
    request_id: str,
    owner: str,
    delay_ms: int,
    mode: Mode,
    also: tuple[str, ...],
    count: int = 0,
    metadata: str = "",
    schedule: Schedule | None = None,
    proof: Proof | None = None,
) -> Request:
    wait = _seconds(wait_ms) if isinstance(wait_ms, int) else "try" if wait_ms is Wait.TRY else "0"
    named = f"req={_encode(request_id)} owner={_encode(owner)}"
    if delay_ms:
        named += f" delay={_seconds(delay_ms)}"
    if metadata:
        named += f" meta={_base64(metadata.encode())}"
    if schedule:
        named += _scheduled(schedule)
    if mode != "exclusive":
        named += f" mode={mode}" if isinstance(mode, str) else f" permits={mode[0]:d}/{mode[1]:d}"
    if count:
        named += f" any={count}"
    if also:
        named += f" also={','.join(map(_encode, also))}"
    ttl = "-" if proof else _seconds(ttl_ms)
    return Request(resource, f"A {_encode(resource)} {ttl} {wait} {named}{_in_session(proof)}")


def _scheduled(schedule: Schedule) -> str:
    texts = {"cron": schedule.cron, "tz": schedule.tz, "attempts": schedule.attempts}
    times = {
        "every": schedule.every_ms,
        "at_least": schedule.at_least_ms,
        "retry_after": schedule.retry_after_ms,
    }
    flags = {"again": schedule.is_again, "terminal": schedule.has_terminal}
    fields = [f" {name}={_seconds(ms)}" for name, ms in times.items() if ms is not None]
    fields += [f" {name}={_encode(str(text))}" for name, text in texts.items() if text is not None]
    return "".join(fields + [f" {name}=true" for name, is_set in flags.items() if is_set])


def renew(resource: str, lease_id: str, ttl_ms: int | None = None) -> Request:
    ttl = "" if ttl_ms is None else f" {_seconds(ttl_ms)}"
    return Request(resource, f"N {_encode(resource)} {lease_id}{ttl}")


def release(
    resource: str, lease_id: str, close_ms: int = 0, proof: Proof | None = None, cause: str = ""
) -> Request:
    named = f" close={_seconds(close_ms)}" if close_ms else ""
    if cause:
        named += f" cause={_encode(cause)}"
    return Request(resource, f"R {_encode(resource)} {lease_id}{named}{_in_session(proof)}")


def release_as_done(resource: str, lease_id: str, proof: Proof | None = None) -> Request:
    return Request(resource, f"R {_encode(resource)} {lease_id} done=true{_in_session(proof)}")


def transfer(
    resource: str,
    lease_id: str,
    *,
    ttl_ms: int | None,
    owner: str,
    caller: str | None,
    request_id: str,
) -> Request:
    ttl = "" if ttl_ms is None else f" {_seconds(ttl_ms)}"
    to = f"owner={_encode(owner)}" + ("" if caller is None else f" caller={_encode(caller)}")
    return Request(
        resource, f"X {_encode(resource)} {lease_id}{ttl} {to} req={_encode(request_id)}"
    )


def cancel(resource: str, *, request_id: str, owner: str) -> Request:
    return Request(resource, f"C {_encode(resource)} {_encode(request_id)} owner={_encode(owner)}")


def status(resource: str) -> Request:
    return Request(resource, f"Q {_encode(resource)}")


def begin(secret: str, ttl_ms: int, *, owner: str, guard: str | None) -> Request:
    guarded = "" if guard is None else f" guard={guard}"
    return Request(None, f"B {secret} {_seconds(ttl_ms)} owner={_encode(owner)}{guarded}")


def keep(proof: Proof) -> Request:
    return Request(None, f"K {proof.session} {proof.secret}")


def list_leases(proof: Proof, after: int = 0) -> Request:
    return Request(None, f"I {proof.session} {proof.secret}" + (f" after={after}" if after else ""))


def end(proof: Proof) -> Request:
    return Request(None, f"F {proof.session} {proof.secret}")


def _in_session(proof: Proof | None) -> str:
    return f" session={proof.session} secret={proof.secret}" if proof else ""


@dataclass(slots=True)
class Granted:
    token: int
    lease_id: str = field(repr=False)
    ttl_ms: int
    is_repeated: bool
    # What a fence is shown.
    epoch: int
    # In a session: its `lost` value at the grant, and its age at this lease's hold limit.
    lost: int | None = None
    end_age_ms: int | None = None
    # What the lease has got of a pool.
    members: tuple[str, ...] = ()
    scheduled_at: datetime | None = None

    def is_usable(self) -> bool:
        """Says whether the tokens are within their bounds, and the lease id may go into a line."""
        return 0 < self.epoch <= self.token <= TOKEN_MAX and bool(
            _LEASE_ID.fullmatch(self.lease_id)
        )


@dataclass(frozen=True, slots=True)
class Renewed:
    ttl_ms: int
    is_final: bool
    queue: int


@dataclass(slots=True)
class Released:
    is_repeated: bool


@dataclass(slots=True)
class Cancelled:
    """The answer to a cancel. The cancelled acquire gets a `Refusal`."""


@dataclass(slots=True, kw_only=True)
class Listed:
    """The status of a resource."""

    is_held: bool
    holder: str | None
    token: int | None
    ttl_ms: int | None
    held_ms: int | None
    delay_ms: int | None
    queue: int
    mode: str | None
    holders: int
    permits_used: int | None
    permits_of: int | None
    is_closed: bool
    metadata: str | None


@dataclass(slots=True)
class Kept:
    """The answer to a begin or a keep."""

    session: str
    ttl_ms: int
    age_ms: int
    lost: int


@dataclass(slots=True)
class Page:
    """The grant tokens of some of a session's leases, in ascending order."""

    tokens: list[int]
    has_more: bool


@dataclass(slots=True)
class SessionEnded:
    """The answer to the end of a session."""

    is_repeated: bool


@dataclass(slots=True)
class Announcement:
    """The leader that a node knows, and the term in which it leads."""

    leader: str
    term: int
    # The node itself leads and serves. The client may know it under another address.
    is_here: bool


@dataclass(slots=True)
class Members:
    """The node names the client addresses of its cluster's members, unasked."""

    addresses: list[str]
    announcement: Announcement | None


@dataclass(slots=True)
class Moved:
    leader: str


@dataclass(slots=True)
class Welcome:
    version: int
    cluster: str | None
    leader: str | None
    is_best_effort: bool
    federation: str | None


@dataclass(slots=True)
class Pong:
    pass


@dataclass(slots=True)
class Ended:
    """The node says unasked that a lease is over."""

    resource: str
    token: int
    reason: str


@dataclass(slots=True)
class OwningCell:
    """The cell that owns some slots of a resource's namespace, as far as a node knows."""

    name: str
    cluster: str
    slots: range
    addresses: list[str]


@dataclass(slots=True)
class Refusal:
    code: str
    detail: str = ""
    may_be_applied: bool = False
    reason: str | None = None
    retry_ms: int | None = None
    delay_ms: int | None = None
    # For the code `cancelled`: the request had ended before this try.
    is_repeated: bool = False
    # For the code `held`: who holds the resource.
    status: Listed | None = None
    # For the reason `wrong_cell`.
    cell: OwningCell | None = None


Outcome: TypeAlias = (
    Granted
    | Renewed
    | Released
    | Cancelled
    | Listed
    | Moved
    | Welcome
    | Pong
    | Ended
    | Refusal
    | Kept
    | Page
    | SessionEnded
    | Members
)


# The tag, the resource and the outcome.
Answer: TypeAlias = tuple[int | None, str | None, Outcome]


class BadAnswer(Exception):
    def __init__(self, what: str) -> None:
        super().__init__(f"an answer can't be read: {what} is missing or malformed")


def parse(line: bytes) -> Answer | None:
    """Reads a line without its line feed. Returns `None` for a result of a later version."""
    line = line.removesuffix(b"\r")
    if len(line) > ANSWER_BYTES_MAX:
        raise BadAnswer("the end of the line")
    try:
        text = line.decode()
    except UnicodeDecodeError:
        raise BadAnswer("the text") from None
    # Nearly all lines have one of these forms, and a match is faster than a look at each field.
    if usual := _USUAL_RENEWAL.fullmatch(text):
        key, ttl_ms, number = usual.groups()
        return int(number), key, _usual_renewal(ttl_ms)
    if usual := _USUAL_GRANT.fullmatch(text):
        key, token, lease_id, ttl_ms, number = usual.groups()
        return int(number), key, Granted(int(token), lease_id, int(ttl_ms), False, int(token))
    if usual := _USUAL_RELEASE.fullmatch(text):
        return int(usual[2]), usual[1], Released(False)
    result, *words = text.split(" ")
    if result not in _RESULTS:
        if len(result) == 1 and "A" <= result <= "Z":
            return None
        raise BadAnswer("the result")
    tag = _number("the tag", words.pop()[1:]) if words and words[-1].startswith("#") else None
    resource: str | None
    match words:
        case [op, key, *named] if op in _OPS_WITH_KEY:
            resource = _decode("the key", key)
        case [op, *named] if op in _OPS_WITHOUT_KEY:
            resource = None
        case _:
            raise BadAnswer("the operation")
    fields = _Fields([word.split("=", 1) for word in named if "=" in word])
    return tag, resource, _outcome(result, op, fields)


@lru_cache(maxsize=64)
def _usual_renewal(ttl_ms: str) -> Renewed:
    """Equal answers are one object, so a batch of them is recognised and applied together."""
    return Renewed(int(ttl_ms), False, 0)


class _Fields(dict[str, str]):
    """The named fields of an answer. Only those that are asked for have to be well formed."""

    def text(self, name: str) -> str:
        if name not in self:
            raise BadAnswer(name)
        return _decode(name, self[name])

    def number(self, name: str) -> int:
        return _number(name, self.get(name, ""))

    def text_if(self, name: str) -> str | None:
        return self.text(name) if name in self else None

    def number_if(self, name: str) -> int | None:
        return self.number(name) if name in self else None

    def number_or(self, name: str, default: int) -> int:
        return self.number(name) if name in self else default

    def time_if(self, name: str) -> datetime | None:
        if name not in self:
            return None
        with suppress(ValueError):
            if (time := datetime.fromisoformat(self.text(name))).tzinfo:
                return time
        raise BadAnswer(name)

    def parts(self, name: str) -> list[str]:
        return self[name].split(",") if self.get(name) else []

    def flag(self, name: str) -> bool:
        return self.get(name) == "true"


def _outcome(result: str, op: str, fields: _Fields) -> Outcome:
    match result:
        case "A":
            token, lease_id = fields.number("token"), fields.text("lease")
            epoch = fields.number_or("epoch", token)
            ttl_ms, is_repeated = fields.number("ttl_ms"), fields.flag("repeated")
            lost, end_age_ms = fields.number_if("lost"), fields.number_if("end_age_ms")
            members = tuple(_decode("resources", raw) for raw in fields.parts("resources"))
            at = fields.time_if("scheduled_at")
            return Granted(
                token, lease_id, ttl_ms, is_repeated, epoch, lost, end_age_ms, members, at
            )
        case "R":
            return Released(fields.flag("already"))
        case "N":
            queue = fields.number_or("queue", 0)
            return Renewed(fields.number("ttl_ms"), fields.flag("final"), queue)
        case "C":
            return (
                Refusal("cancelled", is_repeated=fields.flag("repeated"))
                if op == "A"
                else Cancelled()
            )
        case "T" if op == "A":
            return Refusal("timed_out")
        case "H" if op == "A":
            return Refusal("held", status=_listed(fields, is_held=True))
        case "Q" if fields.get("held") in ("true", "false"):
            return _listed(fields, is_held=fields.flag("held"))
        case "B" | "K":
            return _kept(fields)
        case "I":
            tokens = [_number("tokens", raw) for raw in fields.parts("tokens")]
            return Page(tokens, fields.flag("more"))
        case "F":
            return SessionEnded(fields.flag("already"))
        case "U":
            return Members(_members(fields), _announcement(fields))
        case "M":
            return Moved(fields.text("leader"))
        case "W":
            version = fields.number("version")
            # A replication mode of a later version may guarantee as little as `priority` does.
            is_best_effort = fields.text_if("agreement") not in (None, "quorum")
            cluster, leader = fields.text_if("cluster"), fields.text_if("leader")
            return Welcome(version, cluster, leader, is_best_effort, fields.text_if("federation"))
        case "P":
            return Pong()
        case "L":
            return Ended(fields.text("key"), fields.number("token"), fields.text("reason"))
        case "E":
            return _refusal(fields)
    raise BadAnswer("the result")


def _kept(fields: _Fields) -> Kept:
    if not _SESSION_ID.fullmatch(session := fields.text("session")):
        raise BadAnswer("session")
    return Kept(session, fields.number("ttl_ms"), fields.number("age_ms"), fields.number("lost"))


def _members(fields: _Fields) -> list[str]:
    addresses = []
    for raw in fields.parts("members"):
        with suppress(BadAnswer):
            addresses.append(_decode("members", raw))
    return list(filter(is_address, addresses))


def _announcement(fields: _Fields) -> Announcement | None:
    with suppress(BadAnswer):
        leader, term = fields.text("leader"), fields.number("term")
        if term and is_address(leader):
            return Announcement(leader, term, fields.flag("here"))
    return None


def _listed(fields: _Fields, *, is_held: bool) -> Listed:
    return Listed(
        is_held=is_held,
        holder=fields.text_if("holder"),
        token=fields.number_if("token"),
        ttl_ms=fields.number_if("ttl_ms"),
        held_ms=fields.number_if("held_ms"),
        delay_ms=fields.number_if("delay_ms"),
        queue=fields.number("queue"),
        mode=fields.text_if("mode") or ("exclusive" if is_held else None),
        holders=fields.number_or("holders", 1 if is_held else 0),
        permits_used=fields.number_if("permits_used"),
        permits_of=fields.number_if("permits_of"),
        is_closed=fields.flag("closed"),
        metadata=_metadata(fields.get("meta", "")) or None,
    )


def _metadata(raw: str) -> str:
    with suppress(ValueError):
        content = base64.urlsafe_b64decode(raw + "==")
        # The decoder skips characters that it doesn't know.
        if _base64(content) == raw and len(content) <= METADATA_BYTES_MAX:
            return content.decode()
    raise BadAnswer("meta")


def _base64(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).rstrip(b"=").decode()


def _refusal(fields: _Fields) -> Refusal:
    code, reason = fields.text("code"), fields.text_if("reason")
    # A refused renewal or release has its reason in place of the code.
    if code in LEASE_ENDS:
        code, reason = "lease_ended", code
    elif code in ("unknown_lease", "proof_not_allowed"):
        code, reason = "not_holder", code
    return Refusal(
        code,
        detail=fields.text_if("detail") or "",
        may_be_applied=fields.get("applied") != "no",
        reason=reason,
        retry_ms=fields.number_if("retry_ms"),
        delay_ms=fields.number_if("delay_ms"),
        cell=_owning_cell(fields) if reason == "wrong_cell" and "cell" in fields else None,
    )


def _owning_cell(fields: _Fields) -> OwningCell:
    found = _SLOT_RANGE.fullmatch(fields.text("slots"))
    slots = range(int(found[1]), int(found[2] or found[1]) + 1) if found else None
    if not slots or slots.stop > SLOTS:
        raise BadAnswer("slots")
    addresses = _members(fields)
    return OwningCell(fields.text("cell"), fields.text("cluster"), slots, addresses)


def _seconds(ms: int) -> str:
    whole, rest = divmod(ms, 1_000)
    return f"{whole}.{rest:03}".rstrip("0") if rest else str(whole)


def _encode(text: str) -> str:
    return _RESERVED.sub(lambda found: f"%{ord(found[0]):02X}", text)


def _decode(what: str, raw: str) -> str:
    if not _RESERVED.search(raw):
        return raw
    if _BADLY_CODED.search(raw):
        raise BadAnswer(what)
    try:
        return unquote_to_bytes(raw).decode()
    except UnicodeDecodeError:
        raise BadAnswer(what) from None


def _number(what: str, raw: str) -> int:
    # `int` alone would take signs, underscores and the digits of other scripts.
    if not _NUMBER.fullmatch(raw) or (number := int(raw)) >= 1 << 64:
        raise BadAnswer(what)
    return number
