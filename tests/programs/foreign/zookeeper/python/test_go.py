"""Runs go-zookeeper's own lock tests one by one, so that each has an outcome."""

import os
import subprocess

import pytest


@pytest.mark.parametrize("name", ["TestIntegration_Lock", "TestIntegration_MultiLevelLock"])
def test_go(name):
    argv = [os.environ["FOREIGN_GO_TESTS"], "-test.v", "-test.timeout=50s", f"-test.run=^{name}$"]
    output = subprocess.run(argv, stdout=subprocess.PIPE, text=True, check=False).stdout
    assert f"--- PASS: {name} " in output, output
