"""What the Python scripts share: the command line of wheels.py and npm.py, and what goes into a package of the program."""

import shutil
import signal
import sys
import tomllib
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

# `kunci` is an unrelated package, on PyPI and on npm.
NAME = "kunci-cli"
SUMMARY = "The program of kunci, a distributed lock service: node, command line and test server"
LICENCE = "MIT OR Apache-2.0"
REPO = Path(__file__).resolve().parents[1]
LICENCE_FILES = [REPO / "LICENSE-APACHE", REPO / "LICENSE-MIT"]
# The public address, once `cargo xtask release address` has set one.
ADDRESS: str | None = tomllib.loads((REPO / "Cargo.toml").read_text(encoding="utf-8"))["workspace"]["package"].get("repository")


class Build(NamedTuple):
    platform: str
    program: Path
    notices: Path


def run(directory: str, pack: Callable[[list[Build], Path, str], None]) -> None:
    """Reads PROGRAMS OUT VERSION. `pack` writes into a temporary directory, and its files move to OUT/`directory` once all are complete."""
    programs, out, version = Path(sys.argv[1]), Path(sys.argv[2], directory).resolve(), sys.argv[3]
    builds = [Build(path.name, path / "kunci", path / "THIRD-PARTY.txt") for path in sorted(programs.iterdir())]
    # By default these signals end Python without removing the temporary directory.
    for number in (signal.SIGHUP, signal.SIGTERM):
        if signal.getsignal(number) == signal.SIG_DFL:
            signal.signal(number, signal.default_int_handler)
    out.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(prefix=".unfinished-", dir=out) as made:
        pack(builds, Path(made), version)
        for file in sorted(Path(made).iterdir()):
            print(file.replace(out / file.name))


def install(file: Path, directory: Path, mode: int = 0o644) -> None:
    directory.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(file, directory / file.name).chmod(mode)


def install_manual(directory: Path) -> None:
    """Messages name its pages as docs/NAME.md."""
    for page in REPO.glob("docs/**/*.md"):
        install(page, directory / page.parent.relative_to(REPO))


def write(file: Path, text: str) -> None:
    file.write_text(text + "\n", encoding="utf-8")
    file.chmod(0o644)
