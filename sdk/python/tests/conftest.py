"""Provides a node with TLS, and checks after every test that the library left nothing behind."""

import threading
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from kunci_client import _wire as wire
from nodes import run_kunci, serve
from support import forget_configuration, until

forget_configuration()


@pytest.fixture(autouse=True)
def no_thread_and_no_bug_is_left(caplog: pytest.LogCaptureFixture) -> Iterator[None]:
    yield
    until(lambda: not any(thread.name.startswith("kunci") for thread in threading.enumerate()))
    for record in (*caplog.get_records("call"), *caplog.records):
        assert (record.name, record.levelname) != ("asyncio", "ERROR")
        assert "bug in kunci_client" not in record.getMessage()


@pytest.fixture
def sent(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Collects the requests that name a resource, from all clients."""
    requests, line = [], wire.Request.line

    def noting(request: wire.Request, tag: int) -> bytes:
        if request.resource:
            requests.append(request.text)
        return line(request, tag)

    monkeypatch.setattr(wire.Request, "line", noting)
    return requests


class TlsNode(NamedTuple):
    endpoint: str
    # It has ca.pem, worker.pem, worker.key and worker.token.
    directory: Path

    def run(self, command: str) -> None:
        flags = f"--endpoints {self.endpoint} --ca ca.pem"
        if (self.directory / "worker.token").exists():
            flags += " --access-token-file worker.token"
        run_kunci(self.directory, f"{command} {flags}")


@pytest.fixture(scope="session")
def tls_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TlsNode]:
    directory = tmp_path_factory.mktemp("tls")
    for command in ("cert ca", "cert node 1 --host 127.0.0.1", "cert client worker"):
        run_kunci(directory, command)
    for file in list(directory.glob("client-worker.*")):
        file.rename(file.with_stem("worker"))
    with serve(directory, "--tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem") as node:
        tls = TlsNode(node.endpoint, directory)
        tls.run("access caller put worker --role admin --identity uri:urn:kunci:caller:worker")
        tls.run("access token new worker --file worker.token")
        tls.run("access mode required")
        yield tls
