"""Provides a node with TLS, and checks after every test that the library left nothing behind."""

import os
import re
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from support import LONG, until


@pytest.fixture(autouse=True)
def no_thread_and_no_bug_is_left(caplog: pytest.LogCaptureFixture) -> Iterator[None]:
    yield
    until(lambda: not any(thread.name.startswith("kunci") for thread in threading.enumerate()))
    for record in (*caplog.get_records("call"), *caplog.records):
        assert (record.name, record.levelname) != ("asyncio", "ERROR")
        assert "bug in kunci_client" not in record.getMessage()


class TlsNode(NamedTuple):
    endpoint: str
    # It has ca.pem, worker.pem, worker.key and worker.token.
    folder: Path


@pytest.fixture(scope="session")
def tls_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TlsNode]:
    folder, program = tmp_path_factory.mktemp("tls"), os.environ.get("KUNCI_BIN", "kunci")
    env = {name: value for name, value in os.environ.items() if not name.startswith("KUNCI_")}

    def run(command: str) -> None:
        subprocess.run([program, *command.split()], cwd=folder, env=env, check=True, timeout=LONG)

    for command in ("cert ca", "cert node 1 --host 127.0.0.1", "cert client worker"):
        run(command)
    for file in list(folder.glob("client-worker.*")):
        file.rename(file.with_stem("worker"))
    serve = "server --listen 127.0.0.1:0 --peer 127.0.0.1:0"
    serve += " --tls-cert node-1.pem --tls-key node-1.key --client-ca ca.pem"
    log = folder / "log"
    with (
        log.open("w") as stderr,
        subprocess.Popen([program, *serve.split()], cwd=folder, env=env, stderr=stderr) as node,
    ):
        try:
            serving = re.compile(r"serving clients on ([\d.]+:\d+)\D")
            until(lambda: serving.search(log.read_text()))
            endpoint = serving.findall(log.read_text())[0]
            env |= {"KUNCI_ENDPOINTS": endpoint, "KUNCI_CA_FILE": "ca.pem"}
            run("access caller put worker --role admin --identity uri:urn:kunci:caller:worker")
            run("access token new worker --file worker.token")
            yield TlsNode(endpoint, folder)
        finally:
            node.kill()
