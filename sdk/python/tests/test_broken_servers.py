"""Servers that break the protocol, names that don't resolve, and TLS that doesn't fit."""

import asyncio
import socket
import socketserver
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest

from conftest import TlsNode
from kunci_client import (
    AsyncClient,
    Certainty,
    Client,
    LeaseEnded,
    Refused,
    Retry,
    Unavailable,
    Unreachable,
)
from kunci_client.testing import TestServer
from support import HOUR, LONG, on_loop

LEASE = "G1GPxVcMJ92LkGzjRBtnGQ"
GRANT = f"A A r token=7 lease={LEASE} ttl_ms=30000 TAG\n"
USUAL = {
    "H": "W H version=3 cluster=c TAG\n",
    "P": "P P TAG\n",
    "A": GRANT,
    "N": "N N r ttl_ms=30000 TAG\n",
    "R": "R R r TAG\n",
    "C": "C C r TAG\n",
    "Q": "Q Q r held=false queue=0 TAG\n",
}


@contextmanager
def server(**answers: str | Callable[[socket.socket], object]) -> Iterator[str]:
    """Serves until its clients have gone. The names of `answers` are the letters of requests."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with suppress(OSError):
                for line in self.rfile:
                    op, *_, tag = line.decode().split()
                    answer = answers.get(op) or USUAL[op]
                    if callable(answer):
                        answer(self.connection)
                        return
                    self.wfile.write(answer.replace("TAG", tag).encode("latin-1"))

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.01,)).start()
        try:
            yield f"127.0.0.1:{listener.server_address[1]}"
        finally:
            listener.shutdown()


def endless_line(connection: socket.socket) -> None:
    while True:
        connection.sendall(b"A" * 1_024)


@pytest.mark.parametrize(
    ("hello", "why"),
    [
        (endless_line, "the end of the line"),
        ("HTTP/1.1 400 Bad Request\r\n", "is a kunci server's"),
        ("\xff\x00\n", "can't be read"),
        ("P P TAG\n", "the first answer isn't a welcome"),
        ("W H version=3 TAG\n", "no cluster yet"),
        ("W H version=2 cluster=c TAG\n", "speaks version 2 of the protocol"),
        ("E ? code=overloaded applied=no\n", "overloaded"),
        (lambda _: None, "closed by the server"),
    ],
)
def test_a_server_without_a_welcome_is_unreachable(hello: str, why: str) -> None:
    with server(H=hello) as address, pytest.raises(Unreachable, match=why), Client(address):
        pass


@pytest.mark.parametrize(
    "answer",
    [
        endless_line,
        "R R r TAG\n",
        GRANT.replace("A r", "A another"),
        GRANT.replace("token=7", "token=0"),
        GRANT.replace("token=7", f"token={2**53}"),
        GRANT.replace("token=7", "token=seven"),
        GRANT.replace(LEASE, f"{LEASE}%0AQ"),
    ],
)
def test_a_wrong_answer_is_no_lock_and_its_outcome_is_unknown(answer: str) -> None:
    with (
        server(A=answer) as address,
        Client(address, retry_timeout=0) as client,
        pytest.raises((Refused, Unreachable)) as caught,
    ):
        client.try_acquire("r")
    assert caught.value.certainty is Certainty.UNKNOWN
    assert LEASE not in str(caught.value)


def test_lines_that_answer_nothing_are_passed_over() -> None:
    noise = "X A r TAG\nR R r #999\nP P\nL ? key=r token=6 reason=forced\n"
    with (
        server(H="X ?\n" + USUAL["H"], A=noise + GRANT + GRANT) as address,
        Client(address) as client,
        client.lock("r") as lock,
    ):
        assert lock.token == 7


def test_an_end_that_arrives_together_with_its_grant_is_not_missed() -> None:
    with (
        server(A=GRANT + "L ? key=r token=7 reason=forced\n") as address,
        Client(address, clock=lambda: 0) as client,
        pytest.raises(LeaseEnded, match="operator"),
    ):
        client.try_acquire("r")


def http(*responses: str) -> Callable[[socket.socket], None]:
    pending = iter(responses)

    def respond(connection: socket.socket) -> None:
        connection.sendall(f"HTTP/1.1 {next(pending)}".encode())

    return respond


def test_a_watch_drops_half_an_event_and_passes_an_unknown_kind_on() -> None:
    start = "200 OK\r\n\r\nid: 1\n\n"
    event = 'id: 2\nevent: novel\n: comment\ndata: {"revision":2,"kind":"novel"}\n\n'
    end = 'event: compacted\ndata: {"code":"compacted","detail":"too old"}\n\n'
    with (
        server(GET=http(start + event[:-1], start + event + end)) as address,
        Client(address) as client,
        client.watch() as watch,
    ):
        assert next(watch).kind == "novel"
        with pytest.raises(Refused, match="compacted"):
            next(watch)


@pytest.mark.parametrize(
    ("response", "why"),
    [("302 Found\r\nLocation: /\r\n\r\n", "HTTP 302"), ("200 OK\r\n\r\n[]", "can't be read")],
)
def test_a_redirect_or_a_foreign_page_is_no_list(response: str, why: str) -> None:
    with (
        server(GET=http(response)) as address,
        Client(address, retry_timeout=0) as client,
        pytest.raises(Unreachable, match=why),
    ):
        client.list()


def test_a_list_reads_the_token_file_again_when_only_http_refuses(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("old")
    responses = http("401 Unauthorized\r\n\r\n", '200 OK\r\n\r\n{"locks":[],"revision":7}')
    with (
        server(GET=responses) as address,
        Client(address, access_token_file=file, retry_timeout=0) as client,
    ):
        file.write_text("new")
        assert client.list().revision == 7


def test_a_final_renewal_is_pushed() -> None:
    with (
        server(N="N N r ttl_ms=30000 final=true TAG\n") as address,
        Client(address) as client,
        client.lock("r", renew_every=0.05) as lock,
    ):
        assert lock.final.wait(LONG)


def test_a_redirect_to_no_address_is_a_missing_leader() -> None:
    with (
        server(A="M A r leader=nonsense TAG\n") as address,
        Client(address, retry_timeout=0) as client,
        pytest.raises(Unavailable, match="no_leader"),
    ):
        client.try_acquire("r")


@on_loop
async def test_a_server_that_never_reads_holds_up_nobody(kunci: TestServer) -> None:
    over = threading.Event()
    with server(Q=lambda _: over.wait(LONG)) as address:
        async with AsyncClient(address) as client, kunci.async_client().lock("r", ttl=HOUR):
            calls = [client.status("%" * 256) for _ in range(500)]
            results = await asyncio.gather(*calls, return_exceptions=True)
        over.set()
    assert {type(result) for result in results} == {Unreachable}


def test_a_dead_address_of_a_name_and_a_hanging_look_up_are_passed_over(
    kunci: TestServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    over = threading.Event()
    with monkeypatch.context() as patch, socket.socket() as dead:
        dead.bind(("127.0.0.1", 0))
        addresses = [dead.getsockname(), ("127.0.0.1", int(kunci.endpoint.split(":")[1]))]

        def look_up(host: str, *_: object, **__: object) -> list[Any]:
            if host == "hangs":
                over.wait()
            return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", address) for address in addresses]

        patch.setattr(socket, "getaddrinfo", look_up)
        client = Client("hangs:1,node:1")
        try:
            assert client.status("r").holder is None
        finally:
            client.close()
            over.set()


def test_a_slow_name_lookup_uses_up_no_other_limit(
    kunci: TestServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    look_up = socket.getaddrinfo

    def slowly(_: str, port: int, **options: Any) -> list[Any]:
        threading.Event().wait(1.5)
        return look_up("127.0.0.1", port, **options)

    monkeypatch.setattr(socket, "getaddrinfo", slowly)
    with Client(kunci.endpoint.replace("127.0.0.1", "slow")) as client:
        client.acquire("r").release()


def test_a_token_that_was_replaced_before_the_first_use_costs_no_request(tmp_path: Path) -> None:
    file = tmp_path / "token"
    file.write_text("old")
    with TestServer(access=True) as kunci:
        client = kunci.client(access_token_file=file)
        file.write_text(f"{kunci.access_token}\n")
        client.acquire("r").release()


def test_a_certificate_for_another_name_is_refused(tls_node: TlsNode) -> None:
    client = Client(
        tls_node.endpoint.replace("127.0.0.1", "localhost"), ca=tls_node.directory / "ca.pem"
    )
    with pytest.raises(Unreachable, match="an address that the certificate names"), client:
        pass


def test_a_client_without_tls_is_told_the_option(tls_node: TlsNode) -> None:
    with pytest.raises(Unreachable, match="the option `ca`"), Client(tls_node.endpoint):
        pass


PRIORITY = "W H version=3 cluster=c agreement=priority TAG\n"
BEST_EFFORT = "^this cluster serves without a quorum, .* set best_effort=True$"


def assert_best_effort(take: Callable[[], object]) -> None:
    with pytest.raises(Refused, match=BEST_EFFORT) as caught:
        take()
    error = caught.value
    assert (error.code, error.retry) == ("best_effort", Retry.NEVER)
    assert error.certainty is Certainty.NOT_APPLIED


@pytest.mark.parametrize(
    "take",
    [
        lambda client: client.acquire("r"),
        lambda client: client.try_acquire("r", shared=True),
        lambda client: client.acquire_all(["r", "s"]),
        lambda client: client.election("r").run(lambda _: None),
    ],
)
def test_no_acquire_goes_to_a_cluster_without_a_quorum(take: Callable[[Client], object]) -> None:
    written: list[object] = []
    with (
        server(H=PRIORITY, A=written.append, C=written.append) as address,
        # It isn't connected, so the acquire is queued before the welcome.
        closing(Client(address)) as client,
    ):
        assert_best_effort(lambda: take(client))
        assert client.status("r").holder is None
    assert not written


@on_loop
async def test_asyncio_takes_a_lock_without_a_quorum_only_when_told() -> None:
    with server(H=PRIORITY) as address:
        async with AsyncClient(address) as client:
            with pytest.raises(Refused, match=BEST_EFFORT):
                await client.election("r").campaign()
        async with AsyncClient(address, best_effort=True) as client, client.lock("r") as lock:
            assert lock.token == 7
