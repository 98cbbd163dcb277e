"""Sends a GET to one node after another, until one of the client's cluster answers it."""

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import Any, TypeVar
from urllib.parse import quote, urlencode

from .. import _wire as wire
from .._credentials import HTTP, explain
from .._engine.refusals import describe, error_of, is_not_here, unreachable
from .._engine.view import ClusterView
from .._errors import KunciError, Refused, Unavailable
from .._names import split_address
from .._options import Settings
from .._own_time import own_time
from .feed import Stop
from .stream import Stream, connect

T = TypeVar("T")

PAUSE = 0.5
# What reading raises when the JSON isn't as expected.
MALFORMED = (ValueError, LookupError, TypeError, RecursionError)

_CONNECT_WITHIN = 2.0
_ANSWER_WITHIN = 5.0
# A node sends something on a stream every 10 s.
_SILENCE_MAX = 15.0
# The largest page of a list is far below this.
_BODY_BYTES_MAX = 64 << 20
_CLUSTER = "Kunci-Cluster"


class _OtherCluster(ConnectionError):
    pass


class Nodes:
    """The nodes of one list or watch, which stays with the cluster that it began in."""

    def __init__(self, settings: Settings, view: ClusterView, stop: Stop) -> None:
        self.stop, self.retry_timeout = stop, settings.retry_timeout
        self._settings, self._view, self._cluster = settings, view, view.cluster
        self._address = ""

    @contextmanager
    def get(
        self, path: str, query: Mapping[str, object], read: Callable[[HTTPResponse], T]
    ) -> Iterator[T]:
        """Yields what `read` makes of a response, whose connection lasts as long as the block."""
        given = {name: value for name, value in query.items() if value not in (None, "")}
        target = f"{path}?{urlencode(given, quote_via=quote)}".removesuffix("?")
        give_up_at = own_time.monotonic() + self.retry_timeout
        while True:
            failures: dict[str, Exception] = {}
            for address in self._addresses():
                self._address = address
                with ExitStack() as stack:
                    try:
                        result = read(self._ask(target, stack))
                    except (Unavailable, OSError, HTTPException) as error:
                        failures[address] = error
                    except KunciError:
                        raise
                    except MALFORMED:
                        failures[address] = ConnectionError("its response can't be read")
                    else:
                        yield result
                        return
                self.avoid_last()
            failure = self._sum_up(failures)
            if isinstance(failure, Refused) or own_time.monotonic() + PAUSE >= give_up_at:
                raise failure
            self.stop.sleep(PAUSE)

    def avoid_last(self) -> None:
        """Puts the node that was asked last behind the others."""
        self.stop.check()
        self._view.http_failed_at[self._address] = own_time.monotonic()

    def _addresses(self) -> list[str]:
        members = self._view.members if self._settings.discover else []
        known = dict.fromkeys([*self._settings.addresses, *self._view.addresses, *members])
        return sorted(known, key=lambda address: self._view.http_failed_at.get(address, 0))

    def _sum_up(self, failures: dict[str, Exception]) -> KunciError:
        for error in failures.values():
            if isinstance(error, Unavailable):
                return error
        # The address of a former member may belong to anybody by now.
        for address in self._settings.addresses:
            if isinstance(error := failures[address], _OtherCluster):
                return Refused(f"other_history: {address}: {error}", code="other_history")
        return unreachable("; ".join(f"{at}: {explain(why)}" for at, why in failures.items()))

    def _ask(self, target: str, stack: ExitStack) -> HTTPResponse:
        token = self._settings.access_token
        while True:
            shown = token.current
            response = self._send(target, shown, stack)
            found = response.getheader(_CLUSTER)
            if found and self._cluster not in (None, found):
                raise _OtherCluster(f"its cluster is {found!r}, and not {self._cluster!r}")
            if response.status == HTTPStatus.OK:
                self._cluster = self._cluster or found
                return response
            if response.status != HTTPStatus.UNAUTHORIZED or not token.has_replaced(shown):
                raise _error_in(response, token.advice())
            stack.close()

    def _send(self, target: str, token: str | None, stack: ExitStack) -> HTTPResponse:
        host, port = split_address(self._address)
        sock = stack.enter_context(closing(connect(host, port, _CONNECT_WITHIN)))
        stack.enter_context(self.stop.covering(sock))
        stream = Stream(sock, _ANSWER_WITHIN)
        if tls := self._settings.tls:
            stream.start_tls(tls.context(HTTP), host)
        # Unlike `urllib`, this uses no proxy from the environment and follows no redirect.
        connection = stack.enter_context(closing(HTTPConnection(host, port)))
        connection.sock = stream
        headers = {_CLUSTER: self._cluster, "Authorization": token and f"Bearer {token}"}
        connection.request("GET", target, headers={k: v for k, v in headers.items() if v})
        response = stack.enter_context(connection.getresponse())
        if not response.will_close:
            stream.timeout = _SILENCE_MAX
        return response


def read_json(response: HTTPResponse) -> Any:
    return json.loads(response.read(_BODY_BYTES_MAX))


def refusal_of(problem: Any) -> wire.Refusal:
    return wire.Refusal(
        problem["code"],
        problem["detail"],
        reason=problem.get("reason"),
        retry_ms=problem.get("retryAfterMs"),
    )


def _error_in(response: HTTPResponse, token_advice: str) -> Exception:
    if response.headers.get_content_type() != "application/problem+json":
        return ConnectionError(f"it answers HTTP {response.status}: expected a kunci node")
    refusal = refusal_of(read_json(response))
    if response.status == HTTPStatus.UNAUTHORIZED:
        refusal.detail += token_advice
    if response.status == HTTPStatus.SERVICE_UNAVAILABLE or is_not_here(refusal):
        return Unavailable(describe(refusal), code=refusal.code, retry=PAUSE)
    return error_of(refusal)
