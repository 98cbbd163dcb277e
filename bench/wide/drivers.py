"""Builds the driver of each language with the checkout's library, and returns the command that runs it."""

import json
import os
import shutil
from collections.abc import Callable
from functools import cache
from pathlib import Path

from room import Room, digest

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SDK = ROOT / "sdk"


def go(room: Room) -> list[str]:
    # Go's own cache knows what has changed.
    program = room.directory / "wide-go-driver"
    room.download(["go", "list", "-deps", "."], cwd=HERE / "go")
    room.call(["go", "build", "-buildvcs=false", "-o", str(program), "."], cwd=HERE / "go")
    return [str(program)]


def python(room: Room) -> list[str]:
    interpreter = room.venv(HERE / "python/requirements.txt")
    return ["env", f"PYTHONPATH={SDK / 'python/src'}", str(interpreter), "-B", str(HERE / "python/driver.py")]


def typescript(room: Room) -> list[str]:
    sdk = SDK / "typescript"
    parts = [sdk / "src", sdk / "dev", *sorted(sdk.glob("*.json"))]
    compiler = json.loads((sdk / "package.json").read_text())["devDependencies"]["typescript"]

    def build(directory: Path) -> None:
        shutil.copytree(HERE / "typescript", directory, dirs_exist_ok=True)
        room.download(["npm", "install", "--ignore-scripts", "--no-save", f"typescript@{compiler}"], cwd=directory)
        shutil.copytree(sdk, directory / "sdk", ignore=shutil.ignore_patterns("node_modules"))
        room.call(["node", "dev/build.js"], cwd=directory / "sdk")
        (directory / "node_modules/kunci-client").symlink_to("../sdk")

    return ["node", str(room.once(f"npm/wide-{digest(HERE / 'typescript', *parts)}", build) / "driver.mjs")]


def java(room: Room) -> list[str]:
    pom, driver, sources = HERE / "java/pom.xml", HERE / "java/Driver.java", SDK / "java/kunci-client/src/main/java"

    def fetch(directory: Path) -> None:
        shutil.copy(pom, directory)
        room.download(["mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies", "-DoutputDirectory=jars"], cwd=directory)

    def build(directory: Path) -> None:
        options = ["-proc:none", "-encoding", "UTF-8", "-cp", f"{jars}/*", "-d", str(directory)]
        room.call(["javac", *options, str(driver), *map(str, sources.rglob("*.java"))])

    jars = room.once(f"java/wide-jars-{digest(pom)}", fetch) / "jars"
    classes = room.once(f"java/wide-{digest(pom, driver, sources)}", build)
    return ["java", "-cp", f"{classes}:{jars}/*", "Driver"]


def rust(room: Room) -> list[str]:
    # With kunci-cli among the packages, most dependencies have the features of the source install, and aren't compiled again.
    packages = ["--package=kunci-bench", "--package=kunci-cli"]
    room.download(["cargo", "build", "--locked", "--release", *packages, "--example=wide-driver"], cwd=ROOT)
    return [str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release/examples/wide-driver")]


BUILDS: dict[str, Callable[[Room], list[str]]] = {"Rust": rust, "Go": go, "Python": python, "TypeScript": typescript, "Java": java}


@cache
def command_of(language: str) -> list[str]:
    return BUILDS[language](Room())
