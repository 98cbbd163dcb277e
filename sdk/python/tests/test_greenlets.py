"""The library in programs that gevent or eventlet has patched."""

import os
import subprocess
import sys

import pytest

from conftest import TlsNode
from kunci_client.testing import TestServer
from support import LONG, SDK


@pytest.mark.parametrize("order", ["before_import", "after_import"])
@pytest.mark.parametrize("kind", ["gevent", "eventlet"])
def test_django_waits_renewals_callbacks_fork_and_tls_work_after_a_patch(
    kunci: TestServer, tls_node: TlsNode, kind: str, order: str
) -> None:
    program = [sys.executable, "-Wignore", str(SDK / "tests" / "green_programs.py")]
    ended = subprocess.run(
        [*program, kind, order, tls_node.endpoint, "ca.pem", "worker.token"],
        cwd=tls_node.directory,
        env={**os.environ, "KUNCI_ENDPOINTS": kunci.endpoint},
        capture_output=True,
        text=True,
        timeout=LONG,
    )
    assert (ended.returncode, ended.stderr) == (0, "")
