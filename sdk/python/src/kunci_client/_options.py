"""The options of a client and of a lock: their meaning, their defaults, and their checks."""

import os
import re
from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from enum import Enum, auto
from pathlib import Path
from typing import Literal, NamedTuple, TypeAlias, TypedDict, cast

from . import _environment as environment
from ._clock import MS, SECOND, system_clock
from ._credentials import AccessToken, File, Tls
from ._errors import Invalid
from ._guardian import find_guard
from ._hooks import Hooks
from ._names import (
    ID_BYTES_MAX,
    METADATA_BYTES_MAX,
    POOL_MAX,
    RESOURCES_MAX,
    check_endpoints,
    check_name,
    check_resource,
    check_resources,
    check_text,
    wrong_type,
)
from ._timing import Timing, timing_of

Duration: TypeAlias = float | timedelta
"""Seconds, or a `timedelta`: 0 to 366 days, or any length for a wait. It is rounded to 1 ms."""

_TTL_DEFAULT = 30.0
_RETRY_TIMEOUT_DEFAULT = 5.0
# No policy allows a longer time.
_SECONDS_MAX = 366 * 24 * 3_600
# A wait of 3,000 years or so counts as one without a limit.
WAIT_SECONDS_MAX = 10**11
_PERMITS_MAX = 1_000_000
_FILE_CONTENT = re.compile(r"-----BEGIN|^\s*kunci_[0-9a-f]{16}_")


class ClientOptions(TypedDict, total=False):
    """The keyword arguments of `Client` and `AsyncClient`.

    A client without endpoints takes each option that is missing or `None` from the environment. A
    client with endpoints reads none of these variables, so no token goes to another cluster. An
    empty variable is unset.

    | option | variable |
    | --- | --- |
    | the endpoints | `KUNCI_ENDPOINTS`, or else `127.0.0.1:7400` |
    | `ca` | `KUNCI_CA_FILE` |
    | `certificate`, `key` | `KUNCI_CERT_FILE` and `KUNCI_KEY_FILE`, if neither option is given |
    | the access token | `KUNCI_ACCESS_TOKEN_FILE`, or else `KUNCI_ACCESS_TOKEN` |
    | `best_effort` | `KUNCI_BEST_EFFORT`: `1`, `true`, `0` or `false` |
    """

    owner: str | None
    """The name under which others see the client's locks: 1 to 128 bytes. Default: `host-pid`."""
    retry_timeout: Duration
    """How long an acquire is retried on unavailable servers. Default: 5 s. One that may be in the
    queue goes on until its wait is over. An acquire that gets no answer fails this long after its
    wait, or 5 s after it if that is later."""
    best_effort: bool
    """Whether to take locks on a cluster without a quorum, where a lock may get two holders when a
    node dies or the network splits. Default: acquires there raise `Refused`, code `best_effort`."""
    sessions: bool | None
    """Whether locks with the same `ttl` and `renew_every` share a session, which one request
    renews. They become uncertain and lost together, and their `queue_length` stays 0. A lock with
    a `request_id` and an adopted one are renewed singly. Default: only under `kunci guard`."""
    discover: bool
    """Whether to connect also to the members that the cluster names. Default: `True`."""
    ca: str | os.PathLike[str] | None
    """Turns TLS on: the PEM file of the cluster's CA certificate, read for each connection."""
    certificate: str | os.PathLike[str] | None
    """The PEM file of this client's certificate, read for each connection. Needs `ca` and `key`."""
    key: str | os.PathLike[str] | None
    """The PEM file of the certificate's key, without a password."""
    access_token: str | None
    """The access token with which the client authenticates."""
    access_token_file: str | os.PathLike[str] | None
    """A file with the access token. It is read again when a node refuses the token."""
    hooks: Hooks | None
    """Callbacks for the time to acquire, the time held, and losses."""
    clock: Callable[[], int] | None
    """For tests only: the clock of leases, in nanoseconds. It must never block or go back."""


class LockOptions(TypedDict, total=False):
    """The keyword arguments of every call that acquires."""

    ttl: Duration
    """How long the lease lasts without a renewal, and so how long others wait for a holder that
    died. The cluster's policy bounds it, usually to 1 s to 1 h. Default: 30 s."""
    owner: str | None
    """The owner of this lock: 1 to 128 bytes. Default: the client's owner."""
    metadata: str | None
    """Text for everybody who may read the lock, such as a leader's address: up to 1,024 bytes of
    UTF-8. See `Holder.metadata`."""
    lock_delay: Duration
    """How long the lease still blocks others after it expires or is force-released. Default: 0."""
    renew_every: Duration | None
    """How often the lease is renewed: 10 ms to half of the TTL. Default: a third of the TTL."""
    shared: bool
    """Whether to hold the resource together with other shared holders, as a reader. There is no
    upgrade: a shared holder that asks for the exclusive lock waits for itself. Default: exclusive.
    """
    permits: tuple[int, int] | None
    """`(k, n)` takes k of the resource's n permits, with 1 <= k <= n <= 1,000,000. All who hold or
    wait must name the same n. Permits limit load, but don't protect data, because fencing can't
    count them.
    """


class Settings:
    """The checked options of a client."""

    def __init__(self, endpoints: str | Iterable[str] | None, options: ClientOptions) -> None:
        _refuse_unknown(options, ClientOptions.__optional_keys__)
        variables = environment.variables_for(options) if endpoints is None else {}
        options = cast(ClientOptions, {**options, **environment.read(variables)})
        self.addresses = _addresses(endpoints, has_tls=options.get("ca") is not None)
        self.owner = _optional_id("the owner", options.get("owner"))
        retry_timeout = options.get("retry_timeout", _RETRY_TIMEOUT_DEFAULT)
        self.retry_timeout = nanoseconds("retry_timeout", retry_timeout) / SECOND
        self.best_effort = switch("best_effort", options.get("best_effort", False))
        self.discover = switch("discover", options.get("discover", True))
        self.guard = find_guard()
        sessions = options.get("sessions")
        self.sessions = bool(self.guard) if sessions is None else switch("sessions", sessions)
        self.clock = options.get("clock") or system_clock()
        if not callable(self.clock):
            raise wrong_type("clock", self.clock, "a function that returns nanoseconds")
        self.hooks = options.get("hooks")
        if not isinstance(self.hooks, Hooks | None):
            raise wrong_type("hooks", self.hooks, "a Hooks")
        self.access_token = AccessToken(
            options.get("access_token"),
            _file(options, variables, "access_token_file"),
            variables.get("access_token", "access_token"),
        )
        self.tls = _tls(options, variables)


def _addresses(endpoints: str | Iterable[str] | None, *, has_tls: bool) -> list[str]:
    if endpoints is not None:
        return check_endpoints(endpoints, has_tls=has_tls)
    try:
        return check_endpoints(environment.endpoints(), has_tls=has_tls)
    except Invalid as error:
        raise Invalid(f"{environment.ENDPOINTS}: {error}") from None


def _tls(options: ClientOptions, variables: Mapping[str, str]) -> Tls | None:
    names = {name: variables.get(name, name) for name in ("ca", "certificate", "key")}
    ca, certificate, key = (_file(options, variables, name) for name in names)
    if (certificate is None) != (key is None):
        raise Invalid(f"found only one of {names['certificate']} and {names['key']}: name both")
    if certificate and not ca:
        advice = f"name the cluster's authority with {names['ca']}"
        raise Invalid(f"a client certificate needs TLS: {advice}")
    return Tls(ca, certificate, key) if ca else None


class Wait(Enum):
    """The waits that aren't a time."""

    TRY = auto()
    NO_LIMIT = auto()


# A pair is k of n permits.
Mode: TypeAlias = Literal["exclusive", "shared"] | tuple[int, int]


class Schedule(NamedTuple):
    """What the start of a job says. It has one of a calendar, a period and a time."""

    cron: str | None = None
    tz: str | None = None
    every_ms: int | None = None
    at_least_ms: int | None = None
    attempts: int | None = None
    retry_after_ms: int | None = None
    is_again: bool = False
    has_terminal: bool = False

    def has_times_of(self, other: "Schedule") -> bool:
        return (self.cron, self.tz, self.every_ms) == (other.cron, other.tz, other.every_ms)


# What a release says: for how many ns after its grant the resource stays closed, or that the run
# of a job has succeeded.
Closing: TypeAlias = int | Literal["done"]


class Wanted(NamedTuple):
    """A lock to acquire, with checked options."""

    resource: str
    timing: Timing
    wait: Wait | int
    lock_delay: int
    owner: str | None
    request_id: str | None
    mode: Mode
    metadata: str
    # The other resources of a request for several, whose names all come after `resource`.
    also: tuple[str, ...] = ()
    # It makes the request the start of a job.
    schedule: Schedule | None = None
    # How many of the resources it needs, if they are a pool.
    any: int = 0

    def narrowed_to(self, members: tuple[str, ...]) -> "Wanted":
        """The lock that a grant has given, if that names members of a pool."""
        return self._replace(resource=members[0], also=members[1:], any=0) if members else self


class Recipient(NamedTuple):
    """The checked arguments of a transfer."""

    owner: str
    caller: str | None
    ttl: int | None


def want(
    resource: str,
    wait: Wait | Duration | None,
    options: LockOptions,
    request_id: str | None = None,
) -> Wanted:
    """Checks the options for one lock, and fills in the defaults."""
    _refuse_unknown(options, LockOptions.__optional_keys__)
    ttl = nanoseconds("ttl", options.get("ttl", _TTL_DEFAULT))
    every, metadata = options.get("renew_every"), options.get("metadata")
    return Wanted(
        check_resource(resource),
        timing_of(ttl, None if every is None else nanoseconds("renew_every", every)),
        _check_wait(wait),
        nanoseconds("lock_delay", options.get("lock_delay", 0)),
        _optional_id("the owner", options.get("owner")),
        _optional_id("the request id", request_id),
        _check_mode(options),
        "" if metadata is None else check_text("metadata", metadata, METADATA_BYTES_MAX),
    )


def want_all(
    resources: Iterable[str],
    wait: Wait | Duration | None,
    options: LockOptions,
    request_id: str | None = None,
    most: int = RESOURCES_MAX,
) -> Wanted:
    """Checks the options for one lock on several resources."""
    names = check_resources(resources, most)
    wanted = want(names[0], wait, options, request_id)._replace(also=names[1:])
    if wanted.also and wanted.mode != "exclusive":
        raise Invalid("several resources are locked exclusively: leave out shared and permits")
    return wanted


def want_any(
    resources: Iterable[str],
    count: int,
    wait: Wait | Duration | None,
    options: LockOptions,
    request_id: str | None,
) -> Wanted:
    """Checks the options for one lock on any few of a pool."""
    wanted = want_all(resources, wait, options, request_id, POOL_MAX)
    members = 1 + len(wanted.also)
    if wanted.mode != "exclusive":
        raise Invalid("each member of a pool has one holder: leave out shared and permits")
    if type(count) is not int or not 1 <= count <= members:
        raise Invalid(f"count is {count!r}: expected 1 to {members}, the number of resources")
    return wanted._replace(any=count)


def want_to_lead(resource: str, options: LockOptions) -> Wanted:
    """Checks the options of an election."""
    wanted = want(resource, None, options)
    if wanted.mode != "exclusive":
        raise Invalid("an election has one leader: leave out shared and permits")
    return wanted


def recipient(owner: str, caller: str | None, ttl: Duration | None) -> Recipient:
    return Recipient(
        check_name("the owner", owner, ID_BYTES_MAX),
        _optional_id("the caller", caller),
        # A TTL that `adopt` would refuse is refused while the lock is still held.
        None if ttl is None else timing_of(nanoseconds("ttl", ttl)).ttl,
    )


def seconds(duration: Duration) -> float:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def nanoseconds(what: str, duration: Duration, seconds_max: int = _SECONDS_MAX) -> int:
    """Checks a caller's time, and rounds it to the milliseconds that a line can carry."""
    found = seconds(duration)
    # `wait=True` would otherwise mean one second.
    if isinstance(found, bool) or not hasattr(found, "__float__"):
        expected = "expected seconds as a number, such as 30 or 0.5, or a timedelta"
        raise Invalid(f"{what} is {found!r}: {expected}")
    if not 0 <= float(found) <= seconds_max:
        raise Invalid(f"{what} is {found!r}: expected seconds, from 0 to {seconds_max}")
    return round(found * 1_000) * MS


def _check_wait(wait: Wait | Duration | None) -> Wait | int:
    if wait is None:
        return Wait.NO_LIMIT
    if isinstance(wait, Wait):
        return wait
    if isinstance(found := seconds(wait), int | float) and found >= WAIT_SECONDS_MAX:
        return Wait.NO_LIMIT
    if (limit := nanoseconds("wait", wait, WAIT_SECONDS_MAX)) == 0:
        raise Invalid("wait is below 1 ms: use try_acquire not to wait, or None for no limit")
    return limit


def _check_mode(options: LockOptions) -> Mode:
    # A text such as "false" would otherwise give a reader's lock to a writer.
    if options.get("shared") not in (None, False, True):
        raise Invalid(f"shared is {options['shared']!r}: expected True or False")
    match options.get("permits"):
        case None:
            return "shared" if options.get("shared") else "exclusive"
        case _ if options.get("shared"):
            raise Invalid("found both shared and permits: use one of them")
        case (int(k), int(n)) if 1 <= k <= n <= _PERMITS_MAX:
            return k, n
        case found:
            raise Invalid(f"permits is {found!r}: expected (k, n), 1 <= k <= n <= {_PERMITS_MAX}")


def switch(name: str, found: object) -> bool:
    # A text such as "false" would otherwise turn it on.
    if not isinstance(found, bool):
        raise Invalid(f"{name} is {found!r}: expected True or False")
    return found


def _optional_id(what: str, text: str | None) -> str | None:
    return None if text is None else check_name(what, text, ID_BYTES_MAX)


def _file(options: Mapping[str, object], variables: Mapping[str, str], name: str) -> File | None:
    if (given := options.get(name)) is None:
        return None
    if not isinstance(given, str | os.PathLike) or not isinstance(text := os.fspath(given), str):
        raise wrong_type(name, given, "the name of a file, as a str or a Path")
    # The error for a missing file would repeat the secret.
    if _FILE_CONTENT.search(text) or "\0" in text:
        source = variables.get(name, name)
        raise Invalid(f"{source} isn't a path: expected the name of a file, not its content")
    # No shell has expanded a path from a file of settings.
    if text.startswith("~/") and not os.path.lexists(text):
        text = os.path.expanduser(text)  # noqa: PTH111  # `Path` raises without a home.
    # The file is read again later, when the process may have another working directory.
    return File(Path(text).absolute(), variables.get(name))


def _refuse_unknown(options: Mapping[str, object], known: frozenset[str]) -> None:
    if not known.issuperset(options):
        unknown = min(options.keys() - known)
        raise TypeError(f"unexpected option {unknown!r}: expected {', '.join(sorted(known))}")
