"""Runs every example of the README, and the careful worker."""

import re
import subprocess
import sys
from pathlib import Path

from kunci_client.testing import TestServer
from readme import README, code_of, section
from support import LONG, SDK, holder, python, until

GUIDE, TESTING = README.split("\n## Testing\n")
WORKER = SDK / "examples" / "careful_worker.py"
MY_APP = """
import time

def worker(lock):
    while True:
        lock.check()
        time.sleep(0.01)
"""


def test_the_examples_of_the_readme_run_one_after_another(kunci: TestServer) -> None:
    # integrations/test_fence.py runs the one that needs a database.
    guide = GUIDE.replace(section("Fence a transaction"), "")
    with python(kunci, "-W", "error", "-c", code_of(guide)) as process:
        output, errors = process.communicate(timeout=LONG)
    assert (errors, process.returncode) == ("", 0)
    assert "starting report as Holder(owner='worker-7'" in output
    assert output.count("reporting under") == 1


def test_the_test_of_the_readme_passes_without_any_configuration(tmp_path: Path) -> None:
    (tmp_path / "my_app.py").write_text(MY_APP)
    (tmp_path / "test_worker.py").write_text(code_of(TESTING))
    subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, check=True, timeout=2 * LONG)


def test_the_links_of_the_readme_lead_to_files() -> None:
    assert [to for to in re.findall(r"\]\(([^)#]+)", README) if not (SDK / to).exists()] == []


def test_the_careful_worker_finishes_and_releases(kunci: TestServer, tmp_path: Path) -> None:
    ledger = tmp_path / "ledger"
    with python(kunci, WORKER, "one", ledger, "2") as worker:
        assert worker.wait(LONG) == 0
    assert re.fullmatch(r"(\d+) one 1\n\1 one 2\n", ledger.read_text())
    assert holder(kunci, "orders/42") is None


def test_the_careful_worker_stops_when_its_lock_is_lost(kunci: TestServer, tmp_path: Path) -> None:
    ledger = tmp_path / "ledger"
    with python(kunci, WORKER, "one", ledger, "100000") as worker:
        until(ledger.exists)
        kunci.lose("orders/42", "forced")
        assert "an operator ended it" in worker.communicate(timeout=LONG)[0]
    assert worker.returncode == 3
