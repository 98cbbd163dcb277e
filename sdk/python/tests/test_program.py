"""Which program the test server starts. tests/root/packages installs the real wheels."""

import re
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from kunci_client.testing import TestServer, TestServerError


@pytest.fixture(autouse=True)
def package_without_program(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    info = tmp_path / "lib" / "kunci_cli-1.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Name: kunci-cli\nVersion: 1\n")
    (info / "RECORD").write_text("../scripts/kunci,,\n")
    monkeypatch.syspath_prepend(info.parent)
    monkeypatch.setenv("PATH", str(tmp_path / "path"))
    monkeypatch.delenv("KUNCI_BIN", raising=False)


def assert_starts_a_new_program_in(directory: Path) -> None:
    directory.mkdir()
    program = directory / "kunci"
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    with pytest.raises(TestServerError, match=re.escape(f"`{program} test-server`")):
        TestServer()


@pytest.mark.parametrize("scripts", ["../scripts", "bin"], ids=["recorded", "target"])
def test_the_package_overrides_the_path_and_kunci_bin_overrides_both(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, scripts: str
) -> None:
    assert_starts_a_new_program_in(tmp_path / "path")
    assert_starts_a_new_program_in(tmp_path / "lib" / scripts)
    monkeypatch.setenv("KUNCI_BIN", str(tmp_path / "named" / "kunci"))
    assert_starts_a_new_program_in(tmp_path / "named")


def test_without_a_program_the_error_names_the_extra() -> None:
    with pytest.raises(TestServerError, match=r"kunci-client\[testing\]"):
        TestServer()


@pytest.mark.parametrize(
    ("extra", "system", "machine", "needed"),
    [
        ("testing", "linux", "x86_64", True),
        ("testing", "linux", "aarch64", True),
        ("testing", "darwin", "arm64", True),
        ("testing", "darwin", "x86_64", False),
        ("", "linux", "x86_64", False),
        ("", "darwin", "arm64", False),
    ],
)
def test_the_extra_needs_the_program_of_the_same_version_where_it_has_a_wheel(
    extra: str, system: str, machine: str, needed: bool
) -> None:
    (program,) = map(Requirement, metadata.requires("kunci-client") or [])
    assert f"{program.name}{program.specifier}" == f"kunci-cli=={metadata.version('kunci-client')}"
    environment = {"extra": extra, "sys_platform": system, "platform_machine": machine}
    assert program.marker is not None
    assert program.marker.evaluate(environment) == needed
