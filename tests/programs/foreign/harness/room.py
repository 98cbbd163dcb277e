"""Where the clients are installed: one directory, everything pinned.

An installation is named after what it is made of, so that a changed pin makes a new one and an
unchanged one is taken as it is. Several runs may share the directory at the same time.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

FOREIGN = Path(__file__).resolve().parent.parent
HARNESS = FOREIGN / "harness"
BED = FOREIGN.parents[1] / "bed/python"
sys.path.append(str(BED))

from servers import ENDS_WITH_US, QUICK_JAVA, Failed  # noqa: E402

GO = {"GOTOOLCHAIN": "local", "GOWORK": "off", "CGO_ENABLED": "0"}
PYTEST = ["-m", "pytest", "-p", "foreign_outcomes", "-p", "no:cacheprovider", "--tb=short"]
NODE_TEST = ["node", f"--test-reporter={HARNESS / 'reporter.mjs'}"]
RUNS_KEPT_SECONDS = 24 * 3600


class Room:
    def __init__(self) -> None:
        self.directory = Path(os.environ.get("FOREIGN_DIR") or FOREIGN.parents[2] / "target/foreign").resolve()
        (self.directory / "runs").mkdir(parents=True, exist_ok=True)

    def new_run(self) -> Path:
        """A directory for the logs of one run; those of earlier days are removed."""
        runs = self.directory / "runs"
        for old in runs.iterdir():
            if old.stat().st_mtime < time.time() - RUNS_KEPT_SECONDS:
                shutil.rmtree(old, ignore_errors=True)
        return Path(tempfile.mkdtemp(prefix=time.strftime("%H%M%S-"), dir=runs))

    def once(self, name: str, make: Callable[[Path], None]) -> Path:
        """The directory `name`, filled by `make` unless it is complete. Who comes second waits for the first."""
        directory = self.directory / name
        directory.parent.mkdir(exist_ok=True)
        with open(f"{directory}.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (directory / ".done").exists():
                shutil.rmtree(directory, ignore_errors=True)
                directory.mkdir()
                make(directory)
                (directory / ".done").touch()
        return directory

    def venv(self, requirements: Path) -> Path:
        """A virtual environment with these requirements; returns its python."""

        def make(directory: Path) -> None:
            self.call([sys.executable, "-m", "venv", str(directory)])
            self.download([*pip(directory / "bin/python"), "install", "--requirement", str(requirements)])

        return self.once(f"venvs/{requirements.stem}-{digest(requirements, also=sys.version)}", make) / "bin/python"

    def pytest(self, requirements: str, *arguments: object) -> list[str]:
        """The command that runs pytest with the packages of a file in requirements/."""
        return [str(self.venv(FOREIGN / f"requirements/{requirements}.txt")), *PYTEST, *map(str, arguments)]

    def python_source(self, python: Path, name: str, version: str) -> Path:
        """The unpacked source distribution of a package, as its authors published it."""

        def make(directory: Path) -> None:
            choice = ["--no-deps", "--no-binary", name, "--dest", str(directory)]
            self.download([*pip(python), "download", *choice, f"{name}=={version}"])
            (archive,) = directory.iterdir()
            unpack(archive, directory / "unpacked")

        (source,) = (self.once(f"sources/{name}-{version}", make) / "unpacked").iterdir()
        return source

    def npm(self, project: Path) -> Path:
        """A directory with the project's packages installed and its tests beside them."""

        def make(directory: Path) -> None:
            shutil.copytree(project, directory, dirs_exist_ok=True)
            self.download(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=directory)

        return self.once(f"npm/{project.parent.name}-{digest(project)}", make)

    def cargo(self, project: Path, name: str, env: dict[str, str] | None = None) -> Path:
        """The built program of a Rust project."""

        def make(directory: Path) -> None:
            target = self.directory / "cargo"
            argv = ["cargo", "build", "--locked", "--quiet", "--bin", name, "--target-dir", str(target)]
            self.call(argv, cwd=project, env=env)
            shutil.copy(target / "debug" / name, directory)

        return self.once(f"programs/{name}-{digest(project)}", make) / name

    def go(self, project: Path, package: str, name: str) -> Path:
        """The built program of a package that the Go module in `project` has or requires."""

        def make(directory: Path) -> None:
            env = {"GOMODCACHE": str(self.directory / "go-modules"), "GOFLAGS": "-modcacherw -buildvcs=false"}
            self.download(["go", "list", "-deps", package], cwd=project, env={**GO, **env})
            self.go_build(package, directory / name, project, env)

        return self.once(f"programs/{name}-{digest(project)}", make) / name

    def go_build(self, package: str, program: Path, cwd: Path, env: dict[str, str]) -> None:
        # Without optimisation and debugging information the build takes half the time.
        quick = ["-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w"]
        env = {**GO, "GOCACHE": str(self.directory / "go-cache"), **env}
        self.call(["go", "build", *quick, "-o", str(program), package], cwd=cwd, env=env)

    def maven(self, project: Path, *javac_options: str, pom: Path | None = None) -> list[str]:
        """The command that runs a JUnit class of a Java project, whose name comes next."""
        pom = pom or project / "pom.xml"

        def fetch(directory: Path) -> None:
            argv = ["mvn", "-B", "-ntp", "-q", "-U", f"-Dmaven.repo.local={self.directory / 'maven'}"]
            argv += ["dependency:build-classpath", f"-Dmdep.outputFile={directory / 'classpath'}"]
            self.download(argv, cwd=pom.parent, env={"MAVEN_OPTS": " ".join([os.environ.get("MAVEN_OPTS", ""), *QUICK_JAVA])})

        def build(directory: Path) -> None:
            sources = [str(path) for path in [*project.glob("*.java"), HARNESS / "Ground.java"]]
            options = [*(f"-J{option}" for option in QUICK_JAVA), *javac_options]
            self.call(["javac", *options, "-proc:none", "-encoding", "UTF-8", "-cp", jars, "-d", str(directory), *sources])

        name = f"java/{pom.parent.parent.name}"
        jars = (self.once(f"{name}-jars-{digest(pom)}", fetch) / "classpath").read_text()
        classes = self.once(f"{name}-{digest(project, pom, HARNESS / 'Ground.java', also=' '.join(javac_options))}", build)
        return ["java", *QUICK_JAVA, "-cp", f"{classes}:{jars}", "Ground"]

    def debian(self, name: str, packages: list[str], *, alone: bool = False) -> Path:
        """Debian packages unpacked beside the system; needs no root, only its package lists.

        With what they depend on and the system hasn't, or `alone`: exactly these.
        """

        def make(directory: Path) -> None:
            wanted = packages if alone else self.missing(packages)
            if wanted:
                self.download(["apt-get", "download", *wanted], cwd=directory)
            for package in list(directory.glob("*.deb")):
                self.call(["dpkg-deb", "--extract", str(package), str(directory / "root")])
                package.unlink()

        return self.once(f"debian/{name}-{digest(also=' '.join(packages))}", make) / "root"

    def missing(self, packages: list[str]) -> list[str]:
        """The packages, and what they depend on, that the system hasn't."""
        plan = ["apt-get", "install", "--simulate", "--no-install-recommends", *packages]
        planned = subprocess.run(plan, capture_output=True, text=True, check=False)
        if planned.returncode != 0:
            raise Failed(f"apt-get knows no way to {' '.join(packages)}; apt-get update may help\n{planned.stderr}")
        return [line.split()[1] for line in planned.stdout.splitlines() if line.startswith("Inst ")]

    def download(self, argv: list[str], cwd: Path | None = None, env: dict[str, str] | None = None) -> None:
        """A call that asks a registry, which may fail for a moment."""
        for pause_seconds in (2, 10):
            try:
                return self.call(argv, cwd, env)
            except Failed:
                time.sleep(pause_seconds)
        return self.call(argv, cwd, env)

    def call(self, argv: list[str], cwd: Path | None = None, env: dict[str, str] | None = None) -> None:
        done = subprocess.run(
            [*ENDS_WITH_US, *argv],
            cwd=cwd or self.directory,
            env={**os.environ, **(env or {})},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            last = "\n".join(done.stdout.splitlines()[-20:])
            raise Failed(f"{' '.join(argv)[:400]} ended with {done.returncode}\n{last}")

    def has(self, program: str) -> bool:
        return shutil.which(program) is not None

    def node_major(self) -> int:
        answer = subprocess.run(["node", "--version"], capture_output=True, text=True, check=True).stdout
        return int(answer.strip().lstrip("v").split(".")[0])


def pip(python: Path) -> list[str]:
    return [str(python), "-m", "pip", "--disable-pip-version-check", "--quiet"]


def digest(*made_of: Path, also: str = "") -> str:
    """A short name for the contents of these files and directories."""
    files = [file for path in made_of for file in sorted([path, *path.rglob("*")]) if file.is_file()]
    return hashlib.sha256(b"".join(file.read_bytes() for file in files) + also.encode()).hexdigest()[:12]


def unpack(archive: Path, into: Path) -> None:
    into.mkdir()
    with tarfile.open(archive) as file:
        file.extractall(into, filter="data")
