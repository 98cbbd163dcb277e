"""Runs the examples of tests/vectors/wire.txt."""

import re

import pytest

from kunci_client import Retry
from kunci_client import _wire as wire
from kunci_client._engine.refusals import ending, error_of, passing, unless_taken
from kunci_client._options import Mode, Wait
from support import VECTORS

TEXT = (VECTORS / "wire.txt").read_text(encoding="utf-8")
LINES = [line for line in TEXT.split("\n") if line and not line.startswith("#")]


@pytest.mark.parametrize(("given", "then"), list(zip(LINES[::2], LINES[1::2], strict=True)))
def test_a_line_has_its_meaning(given: str, then: str) -> None:
    match given.split(" ", 1) + then.split(" ", 1):
        case ["write", record, "gives", line]:
            fields = read_record(record)
            assert request(fields).line(int(fields["tag"])) == f"{line}\n".encode()
        case ["read", line, "means", record]:
            raw = re.sub(rb"\\x(..)", lambda found: bytes([int(found[1], 16)]), line.encode())
            expected, found = read_record(record), meaning(raw)
            assert {name: as_text(found[name]) for name in expected} == expected
        case _:
            pytest.fail("unknown step")


def test_an_answer_may_have_68_kib_and_no_more() -> None:
    longest = b"P P at=9.0 x=".ljust(68 << 10, b"x")
    assert meaning(longest + b"\r")["type"] == "pong"
    assert meaning(longest + b"x")["type"] == "bad"


@pytest.mark.parametrize(
    "usual",
    [
        b"A A r token=2 lease=G1GPxVcMJ92LkGzjRBtnGQ ttl_ms=5 req=q at=9.0 #1",
        b"R R r at=9.0 #1",
    ],
)
def test_a_line_near_the_usual_form_means_the_same_with_an_unknown_field(usual: bytes) -> None:
    def read(line: bytes) -> wire.Answer | str | None:
        try:
            return wire.parse(line)
        except wire.BadAnswer as error:
            return str(error)

    for at in range(len(usual) - len(b" #1")):
        for byte in b"0a %=#,\x7f\xff":
            line = usual[:at] + bytes([byte]) + usual[at:]
            assert read(line) == read(line.replace(b" #1", b" x=y #1")), line


@pytest.mark.parametrize("meta", [b"a", b"YQ==", b"Y!Q", b"Pz8/", b"_w"])
def test_metadata_must_be_utf_8_in_unpadded_base64url(meta: bytes) -> None:
    line = b"Q Q r held=true queue=0 meta="
    assert meaning(line + b"Pz8_YQ")["metadata"] == "???a"
    assert meaning(line + meta)["type"] == "bad"


def read_record(record: str) -> dict[str, str]:
    return dict(part.split("=", 1) for part in f"type={record}".split(" | "))


def as_text(value: object) -> str:
    return value if isinstance(value, str) else str(value).lower()


def request(fields: dict[str, str]) -> wire.Request:
    ttl_ms = int(fields["ttl_ms"]) if "ttl_ms" in fields else None
    match fields:
        case {"type": "acquire", "wait": wait}:
            return wire.acquire(
                fields["resource"],
                ttl_ms=int(fields["ttl_ms"]),
                wait_ms={"try": Wait.TRY, "forever": Wait.NO_LIMIT}.get(wait) or int(wait),
                request_id=fields["request_id"],
                owner=fields["owner"],
                delay_ms=int(fields["lock_delay_ms"]),
                mode=mode(fields),
                metadata=fields.get("metadata", ""),
                also=tuple(fields["also"].split(";")) if "also" in fields else (),
            )
        case {"type": "renew"}:
            return wire.renew(fields["resource"], fields["lease_id"], ttl_ms)
        case {"type": "release"}:
            return wire.release(
                fields["resource"], fields["lease_id"], int(fields.get("close_ms", 0))
            )
        case {"type": "transfer"}:
            return wire.transfer(
                fields["resource"],
                fields["lease_id"],
                ttl_ms=ttl_ms,
                owner=fields["owner"],
                caller=fields.get("caller"),
                request_id=fields["request_id"],
            )
        case {"type": "cancel", "request_id": request_id, "owner": owner}:
            return wire.cancel(fields["resource"], request_id=request_id, owner=owner)
        case {"type": "status"}:
            return wire.status(fields["resource"])
        case {"type": "hello", "access_token": token}:
            return wire.hello(None if token == "none" else token)
        case {"type": "ping"}:
            return wire.PING
    pytest.fail("unknown request")


def mode(fields: dict[str, str]) -> Mode:
    if "permits" in fields:
        k, n = fields["permits"].split("/")
        return int(k), int(n)
    return "shared" if "mode" in fields else "exclusive"


def meaning(line: bytes) -> dict[str, object]:
    try:
        answer = wire.parse(line)
    except wire.BadAnswer:
        return {"type": "bad"}
    return {"tag": answer[0], **record_of(answer[2])} if answer else {"type": "ignored"}


def record_of(outcome: wire.Outcome) -> dict[str, object]:
    match outcome:
        case wire.Granted(token, lease_id, ms, is_repeated, epoch):
            assert outcome.is_usable()
            names = {"token": token, "epoch": epoch, "lease_id": lease_id}
            return {"type": "granted", **names, "remaining_ms": ms, "repeated": is_repeated}
        case wire.Renewed(ms, is_final, queue):
            return {"type": "renewed", "remaining_ms": ms, "final": is_final, "queue": queue}
        case wire.Released(is_repeated):
            return {"type": "released", "already": is_repeated}
        case wire.Cancelled():
            return {"type": "cancelled"}
        case wire.Listed():
            return {
                "type": "status",
                "held": outcome.is_held,
                "holder": outcome.holder,
                "token": outcome.token,
                "remaining_ms": outcome.ttl_ms,
                "held_ms": outcome.held_ms,
                "lock_delay_ms": outcome.delay_ms,
                "queue": outcome.queue,
                "mode": outcome.mode,
                "holders": outcome.holders,
                "permits_used": outcome.permits_used,
                "permits_of": outcome.permits_of,
                "closed": outcome.is_closed,
                "metadata": outcome.metadata,
            }
        case wire.Moved(address):
            return {"type": "moved", "leader": address}
        case wire.Welcome(version, cluster, leader, is_best_effort):
            names = {"cluster": cluster, "leader": leader}
            return {"type": "welcome", "version": version, **names, "best_effort": is_best_effort}
        case wire.Members(addresses, announced):
            return {
                "type": "members",
                "members": ";".join(addresses),
                "leader": announced and announced.leader,
                "term": announced and announced.term,
                "here": announced is not None and announced.is_here,
            }
        case wire.Pong():
            return {"type": "pong"}
        case wire.Ended():
            return {"type": "ended", "token": outcome.token, "ending": ending(outcome)}
        case wire.Refusal():
            return record_of_refusal(outcome)
    pytest.fail("unknown answer")


def record_of_refusal(refusal: wire.Refusal) -> dict[str, object]:
    if passes := passing(refusal):
        return {
            "type": "passing",
            "code": refusal.code,
            "certainty": "unknown" if refusal.may_be_applied else "not_applied",
            "pause_ms": round(passes.pause * 1_000),
        }
    error = error_of(refusal)
    # The kinds that say that a lock isn't free are the `None` of `try_acquire`.
    kind = "resource_closed" if error.code == "closed" else error.code
    try:
        with unless_taken():
            raise error
    except type(error):
        kind = error.kind
    return {
        **(record_of(refusal.status) if refusal.status else {}),
        "type": "error",
        "kind": kind,
        "code": error.code,
        "certainty": error.certainty,
        "retry": round(error.retry_after * 1_000) if error.retry is Retry.AFTER else error.retry,
        "detail": refusal.detail,
        "ending": getattr(error, "reason", None),
    }
