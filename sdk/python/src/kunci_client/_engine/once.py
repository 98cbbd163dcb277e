"""Acquires the lock of a job that runs once, if the policy allows the release that will follow."""

from .. import _wire as wire
from .._errors import Invalid
from .._options import Wanted
from .acquire import acquire
from .engine import Engine
from .lease import Lease
from .refusals import error_of
from .status import inquire

# A node compares the time of a release with its policy before it finds that no lease has this id.
_NO_LEASE = "A" * 22


async def acquire_once(wanted: Wanted, close_ms: int, engine: Engine) -> Lease:
    def check(found: wire.Outcome) -> None:
        match found:
            case wire.Refusal(code="not_holder"):
                return
            case wire.Refusal(code="out_of_policy"):
                raise Invalid(
                    f"at_least is {close_ms / 1_000} s, which the policy refuses ({found.detail}): "
                    "use less, or raise closeMsMax with `kunci policy`",
                    code=found.code,
                )
        raise error_of(found)

    if close_ms:
        request = wire.release(wanted.resource, _NO_LEASE, close_ms)
        await inquire(engine, wanted.resource, request, check)
    return await acquire(wanted, engine)
