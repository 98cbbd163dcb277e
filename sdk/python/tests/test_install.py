"""Runs the README's install commands outside the checkout. The git URL installs the last commit."""

import os
import re
import subprocess
import sysconfig
import venv
from pathlib import Path

import pytest

from kunci_client.testing import TestServer
from readme import blocks_of, code_of, section
from support import LONG, SDK


@pytest.mark.parametrize("commands", blocks_of(section("Install"), "console"), ids=["git", "wheel"])
def test_the_first_example_runs_after_an_install(
    kunci: TestServer, tmp_path: Path, commands: str
) -> None:
    venv.create(tmp_path / "venv", symlinks=True)
    # Borrowing this pip, as `pip --python` does, saves the seconds that installing another takes.
    (packages,) = tmp_path.glob("venv/lib/*/site-packages")
    runner = f"{sysconfig.get_path('purelib')}/pip/__pip-runner__.py"
    (packages / "pip.py").write_text(f"import runpy; runpy.run_path({runner!r}, None, __name__)")
    (tmp_path / "first.py").write_text(code_of(section("A first lock")))
    script = re.sub(r"(?m)^\$ ", "", commands)
    subprocess.run(
        ["bash", "-ec", f". venv/bin/activate\n{script}python3 -I first.py"],
        cwd=tmp_path,
        env={**os.environ, "CLONE": str(SDK.parents[1]), "KUNCI_ENDPOINTS": kunci.endpoint},
        check=True,
        timeout=2 * LONG,
    )
    assert {"acquire", "release"} <= {entry.op for entry in kunci.journal()}
    assert (packages / "kunci_client" / "py.typed").exists()
