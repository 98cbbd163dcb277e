"""Installs and runs the linter of each language. A finding raises `Failed`."""

import json
import re
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

from room import BED, FOREIGN, GO, Room
from servers import Failed
from sources import HERE, NO_LINTER, ROOT, project_of


def ruff(room: Room, files: list[Path]) -> None:
    options = ["--isolated", "--no-cache", "--target-version=py311", "--output-format=concise", "--line-length=140"]
    python = str(room.venv(FOREIGN / "requirements/ruff.txt"))
    room.call([python, "-m", "ruff", "check", *options, "--select=B,C4,E,F,PIE,RET,RUF,SIM,UP,W", *map(str, files)])


def mypy(room: Room) -> None:
    """Checks the suites whose libraries have types."""
    fairness = FOREIGN.parent / "fairness"
    argv = [str(room.venv(fairness / "requirements-mypy.txt")), "-m", "mypy", "--config-file"]
    tests = (fairness, HERE, BED, FOREIGN.parent / "openapi/with_node.py")
    room.call([*argv, str(fairness / "mypy.ini"), *map(str, tests)])
    room.call([*argv, str(fairness / "mypy.ini"), *map(str, (ROOT / "bench/wide").glob("*.py"))])
    room.call([*argv, str(fairness / "mypy.ini"), str(FOREIGN.parent / "memory")])
    clients = ["--python-executable", str(room.venv(FOREIGN / "requirements/cutover.txt"))]
    for suite in ("cutover", "cells", "proxy", "silent", "../../root/faults/long_run/protocols", "../../../packaging/pgo"):
        room.call([*argv, str(FOREIGN / "cutover/mypy.ini"), *clients, str(FOREIGN / suite)])


def shellcheck(room: Room, files: list[Path]) -> None:
    room.call(["shellcheck", "--external-sources", "--format=gcc", *map(str, files)], cwd=ROOT)


def biome(room: Room, files: list[Path]) -> None:
    version = json.loads((ROOT / "sdk/typescript/package.json").read_text())["devDependencies"]["@biomejs/biome"]

    def install(directory: Path) -> None:
        options = ["--prefix", str(directory), "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund"]
        room.download(["npm", "install", *options, f"@biomejs/biome@{version}"])

    home = room.once(f"npm/biome-{version}", install)
    options = ["--error-on-warnings", "--diagnostic-level=warn", "--reporter=github"]
    room.call([str(home / "node_modules/.bin/biome"), "lint", *options, *map(str, files)], cwd=home)


def gofmt(room: Room, files: list[Path]) -> None:
    for file in files:
        room.call(["sh", "-c", 'gofmt "$0" | diff "$0" -', str(file)])


def vet(room: Room, files: list[Path]) -> None:
    gofmt(room, files)
    packages: defaultdict[tuple[Path, str], set[str]] = defaultdict(set)
    for file in files:
        module = project_of(file, "go.mod")
        if module == ROOT:
            raise Failed(f"{file} is in no Go module: add a go.mod")
        (name,) = re.findall(r"^module (\S+)", (module / "go.mod").read_text(), re.MULTILINE)
        system = next((system for system in ("windows", "darwin") if file.stem.endswith(f"_{system}")), "linux")
        # The integration tests pin the dependencies of the Kubernetes module.
        home = module.with_name("integrations") if module == ROOT / "sdk/go/kubernetes" else module
        packages[home, system].add(str(name / file.parent.relative_to(module)))
    program = room.go(HERE / "vet", ".", "vet")
    env = {**GO, "GOMODCACHE": str(room.directory / "go-modules"), "GOFLAGS": "-modcacherw -buildvcs=false", "GOGC": "400"}
    for (home, system), names in packages.items():
        room.download(["go", "list", "-deps", "-test", *sorted(names)], cwd=home, env={**env, "GOOS": system})
        room.call([str(program), *sorted(names), "--", *map(str, files)], cwd=home, env={**env, "GOOS": system})


def javac(room: Room, files: list[Path]) -> None:
    for project in {file.parent for file in files}:
        own = project / "pom.xml"
        # The two that are left out warn about other people's jars.
        room.maven(project, "-Xlint:all,-path,-classfile", "-Werror", pom=own if own.exists() else FOREIGN / "zookeeper/java/pom.xml")


def cc(room: Room, files: list[Path]) -> None:
    room.call(["cc", "-fsyntax-only", "-Wall", "-Wextra", "-Werror", *map(str, files)])


def php(room: Room, files: list[Path]) -> None:
    for file in files:
        room.call(["php", "--no-php-ini", "--syntax-check", str(file)])


def refuse(_: Room, files: list[Path]) -> None:
    raise Failed(
        f"no linter reads {', '.join(str(file.relative_to(ROOT)) for file in files)}: name a Rust file in tests/programs/lint/outside.rs, "
        "and add any other file's ending to LINTERS or DATA in tests/programs/lint/sources.py"
    )


RUNS: dict[str, Callable[[Room, list[Path]], None]] = {run.__name__: run for run in (ruff, shellcheck, biome, vet, javac, cc, php)}
RUNS[NO_LINTER] = refuse
