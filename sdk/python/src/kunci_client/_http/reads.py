"""Reads the list of locks and the stream of events, as docs/http.md describes them."""

import json
import math
import re
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from functools import partial
from http.client import HTTPException, HTTPResponse
from itertools import chain
from typing import Any, NamedTuple, TypeAlias, TypeVar

from .._engine.refusals import error_of
from .._errors import Invalid, Refused
from .._event import Event
from .._names import check_prefix
from .._status import Holder, Listing, Status
from .._wire import TOKEN_MAX
from .nodes import MALFORMED, PAUSE, Nodes, read_json, refusal_of

T = TypeVar("T")
Read: TypeAlias = Callable[[Nodes], Generator[T, None, None]]
# A place in a stream of events: a revision, or the cursor of several cells.
Position: TypeAlias = int | str

_PAGE_MAX = 1_000
_LINE_BYTES_MAX = 1 << 20
# Only the servers know what a cursor means.
_CURSOR = re.compile(r"(?![0-9]+\Z)[!-~]{1,4096}")


def listing(prefix: str) -> Read[Listing]:
    """Returns a read that yields all pages as one result."""
    return partial(_listing, check_prefix(prefix))


def _listing(prefix: str, nodes: Nodes) -> Generator[Listing, None, None]:
    def page(after: str | None) -> tuple[Listing, str | None]:
        query = {"prefix": prefix, "after": after, "limit": _PAGE_MAX}
        with nodes.get("/locks", query, _read_page) as found:
            return found

    whole, after = page(None)
    while after is not None:
        more, after = page(after)
        whole.locks.update(more.locks)
    yield whole


def _read_page(response: HTTPResponse) -> tuple[Listing, str | None]:
    body = read_json(response)
    locks = {each["resource"]: _status(each) for each in body["locks"]}
    page = Listing(locks=locks, revision=body["revision"], cursor=body.get("cursor"))
    return page, body.get("next")


def _status(body: Any) -> Status:
    holder = None
    if body["held"]:
        holder = Holder(
            owner=body["holder"],
            token=body["fencingToken"],
            remaining=body["remainingMs"] / 1_000,
            metadata=body.get("metadata") or None,
        )
    return Status(
        holder=holder,
        mode=body.get("mode", "exclusive" if holder else None),
        holder_count=body.get("holderCount", 1 if holder else 0),
        permits=(body.get("permitsUsed", 0), body["permitsOf"]) if "permitsOf" in body else None,
        queue_length=body["queueLength"],
        lock_delay=body.get("lockDelayMs", 0) / 1_000,
        is_closed="closure" in body,
    )


class _Message(NamedTuple):
    """A Server-Sent Event. One without data only reports progress."""

    position: Position | None
    kind: bytes
    data: bytes


def events(prefix: str, after: Position | None) -> Read[Event | Position]:
    """Returns a read that yields the position after which it begins, and then the events."""
    is_revision = type(after) is int and 0 <= after <= TOKEN_MAX
    is_cursor = isinstance(after, str) and _CURSOR.fullmatch(after)
    if after is not None and not is_revision and not is_cursor:
        expected = f"a revision from 0 to {TOKEN_MAX}, a cursor, or None"
        raise Invalid(f"after is {after!r}: expected {expected}")
    return partial(_events, check_prefix(prefix), after)


def _events(
    prefix: str, after: Position | None, nodes: Nodes
) -> Generator[Event | Position, None, None]:
    has_begun = False
    while True:
        with nodes.get("/events", {"prefix": prefix, "after": after}, _begin) as (start, messages):
            if not has_begun:
                has_begun, nodes.retry_timeout = True, math.inf
                yield (after := start if after is None else after)
            with suppress(OSError, HTTPException):
                for message in messages:
                    # The next stream shows a newer access token, or is refused.
                    if message.kind == b"unauthenticated":
                        break
                    if message.data:
                        yield _event(message)
                    after = message.position or after
        nodes.avoid_last()
        nodes.stop.sleep(PAUSE)


def _begin(response: HTTPResponse) -> tuple[Position, Iterator[_Message]]:
    """Reads where a stream begins. Without that, a second stream would skip events."""
    messages = _messages(response)
    first = next(messages, None)
    if first is None or first.position is None:
        raise ConnectionError("the stream of events doesn't begin with a revision")
    return first.position, chain([first], messages)


def _messages(response: HTTPResponse) -> Iterator[_Message]:
    """Yields whole messages only. A node sends the data of each on one line."""
    fields: dict[bytes, bytes] = {}
    while (line := response.readline(_LINE_BYTES_MAX)).endswith(b"\n"):
        name, colon, value = line.rstrip(b"\r\n").partition(b":")
        if name in (b"id", b"event", b"data"):
            fields[name] = value.removeprefix(b" ")
        elif fields and not name and not colon:
            position = _position(fields.get(b"id", b""))
            yield _Message(position, fields.get(b"event", b""), fields.get(b"data", b""))
            fields = {}


def _position(raw: bytes) -> Position | None:
    if raw.isdigit():
        return int(raw)
    return text if _CURSOR.fullmatch(text := raw.decode("latin-1")) else None


def _event(message: _Message) -> Event:
    try:
        body = json.loads(message.data)
        if message.kind not in (b"compacted", b"forbidden"):
            return Event(
                revision=body["revision"],
                kind=body["kind"],
                resource=body.get("resource"),
                owner=body.get("owner"),
                token=body.get("fencingToken"),
                fields=body,
                cursor=message.position if isinstance(message.position, str) else None,
            )
        refusal = refusal_of(body)
    except MALFORMED:
        raise Refused("an event can't be read: check that the versions are compatible") from None
    raise error_of(refusal)
