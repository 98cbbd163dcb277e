"""Certificates and access tokens as people save them, and addresses as they write them."""

from pathlib import Path
from typing import Any

import pytest

from conftest import TlsNode
from kunci_client import Client, Invalid
from kunci_client.testing import TestServer

FILES = {
    "ca": "ca.pem",
    "certificate": "worker.pem",
    "key": "worker.key",
    "access_token_file": "worker.token",
}


def saved(node: TlsNode, directory: Path) -> dict[str, Any]:
    for name in FILES.values():
        (directory / name).write_text(
            (node.directory / name).read_text(), "utf-8-sig", newline="\r\n"
        )
    return {option: directory / name for option, name in FILES.items()}


def test_files_from_windows_and_an_https_address_work(tls_node: TlsNode, tmp_path: Path) -> None:
    with Client(f"https://{tls_node.endpoint}/", **saved(tls_node, tmp_path)) as client:
        assert client.status("unused").holder is None


@pytest.mark.parametrize("option", FILES)
def test_utf_16_and_the_limit_are_named(tls_node: TlsNode, tmp_path: Path, option: str) -> None:
    options = saved(tls_node, tmp_path)
    options[option].write_text("text", "utf-16")
    with pytest.raises(Invalid, match="it is UTF-16"):
        Client(tls_node.endpoint, **options)
    options[option] = "/dev/zero"
    with pytest.raises(Invalid, match="limit of 4 MiB"):
        Client(tls_node.endpoint, **options)


def test_an_http_address_works_and_https_never_means_plain_text(kunci: TestServer) -> None:
    with Client(f"HTTP://{kunci.endpoint}") as client:
        assert client.status("r").holder is None
    with pytest.raises(Invalid, match="name the cluster's authority"):
        Client(f"https://{kunci.endpoint}")


def test_a_path_may_begin_with_a_tilde_and_an_address_end_in_a_slash(
    tls_node: TlsNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tls_node.directory))
    options: Any = {option: f"~/{name}" for option, name in FILES.items()}
    with Client([f" {tls_node.endpoint}/ , "], **options) as client:
        assert client.status("unused").holder is None
