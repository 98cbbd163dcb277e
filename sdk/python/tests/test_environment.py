"""A client without endpoints is configured as the command line is."""

import os
from collections.abc import Iterator
from typing import Any
from unittest import mock

import pytest

from conftest import TlsNode
from kunci_client import AsyncClient, Client, Invalid, Refused
from support import called, on_loop


@pytest.fixture(autouse=True)
def environment(tls_node: TlsNode, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.chdir(tls_node.directory)
    with mock.patch.dict(os.environ, KUNCI_ENDPOINTS=tls_node.endpoint, KUNCI_CA_FILE="ca.pem"):
        yield


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize("proof", ["certificate", "file", "token"])
@on_loop
async def test_each_proof_comes_from_its_variables(
    tls_node: TlsNode, kind: Any, proof: str
) -> None:
    token = (tls_node.directory / "worker.token").read_text()
    os.environ |= {
        "certificate": {"KUNCI_CERT_FILE": "worker.pem", "KUNCI_KEY_FILE": "worker.key"},
        "file": {"KUNCI_ACCESS_TOKEN_FILE": "worker.token", "KUNCI_ACCESS_TOKEN": "wrong"},
        "token": {"KUNCI_ACCESS_TOKEN_FILE": "", "KUNCI_ACCESS_TOKEN": token},
    }[proof]
    client = kind()
    lock = await called(client.acquire, "configured")
    assert "configured" in (await called(client.list)).locks
    await called(lock.release)
    await called(client.close)


def test_a_client_with_endpoints_sends_no_token_of_the_environment(tls_node: TlsNode) -> None:
    os.environ.update(KUNCI_ACCESS_TOKEN_FILE="worker.token", KUNCI_BEST_EFFORT="unread")
    with Client(tls_node.endpoint, ca="ca.pem") as client:
        for call in (client.status, client.list, client.watch):
            with pytest.raises(Refused, match="unauthenticated"):
                call("r")


def test_an_option_overrides_all_variables_of_its_group(tls_node: TlsNode) -> None:
    os.environ.update(KUNCI_CA_FILE="no", KUNCI_ACCESS_TOKEN_FILE="no")
    with Client(
        ca="ca.pem", access_token=(tls_node.directory / "worker.token").read_text()
    ) as client:
        assert client.status("unused").holder is None
    os.environ.update(KUNCI_KEY_FILE="worker.key", KUNCI_ACCESS_TOKEN_FILE="")
    with pytest.raises(Invalid, match="only one of certificate and key"):
        Client(certificate="worker.pem")


def test_best_effort_is_on_unless_the_option_is_false() -> None:
    os.environ["KUNCI_BEST_EFFORT"] = "1"
    assert Client()._core._settings.best_effort
    assert not Client(best_effort=False)._core._settings.best_effort


def test_empty_endpoints_mean_the_default() -> None:
    os.environ["KUNCI_ENDPOINTS"] = ""
    assert repr(Client()) == "<Client 127.0.0.1:7400>"


@pytest.mark.parametrize(
    "name",
    [
        "ENDPOINTS",
        "CA_FILE",
        "CERT_FILE",
        "KEY_FILE",
        "ACCESS_TOKEN_FILE",
        "ACCESS_TOKEN",
        "BEST_EFFORT",
    ],
)
def test_an_error_names_its_variable(name: str) -> None:
    os.environ.update(KUNCI_CERT_FILE="worker.pem", KUNCI_KEY_FILE="worker.key")
    os.environ[f"KUNCI_{name}"] = "no such thing"
    with pytest.raises(Invalid, match=rf"KUNCI_{name}\b"):
        Client()


def test_half_of_a_certificate_names_the_other_half() -> None:
    os.environ["KUNCI_CERT_FILE"] = "worker.pem"
    with pytest.raises(Invalid, match="KUNCI_KEY_FILE"):
        Client()
