"""Asks for the status of a resource."""

from .. import _wire as wire
from .._errors import Certainty, KunciError
from .._status import Holder, Status
from .cells import Cell
from .decide import retry_briefly
from .engine import Engine
from .refusals import astray, error_of, raise_if_not_here
from .routing import routed


async def status(resource: str, engine: Engine) -> Status:
    async def ask(cell: Cell) -> Status:
        await cell.links.first_lookup()
        raise_if_not_here(found := await retry_briefly(cell.links, wire.status(resource)))
        return _read(found)

    try:
        return await routed(engine, resource, ask)
    except KunciError as error:
        # A read changes nothing, whatever became of it.
        error.certainty = Certainty.NOT_APPLIED
        raise


def _read(found: wire.Outcome) -> Status:
    if not isinstance(found, wire.Listed):
        raise error_of(found)
    holder = None
    if found.is_held:
        if found.holder is None or found.token is None or not 0 < found.token <= wire.TOKEN_MAX:
            raise astray()
        remaining = (found.ttl_ms or 0) / 1_000
        holder = Holder(
            owner=found.holder, token=found.token, remaining=remaining, metadata=found.metadata
        )
    return Status(
        holder=holder,
        mode=found.mode,
        holder_count=found.holders,
        permits=(found.permits_used or 0, found.permits_of) if found.permits_of else None,
        queue_length=found.queue,
        lock_delay=(found.delay_ms or 0) / 1_000,
        is_closed=found.is_closed,
    )
