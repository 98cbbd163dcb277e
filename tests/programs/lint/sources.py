"""Chooses the linter of each file that git knows. A file without one is an error, unless older.txt lists it."""

import re
import subprocess
import tomllib
from collections import defaultdict
from functools import cache
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
LINTERS = {
    "ruff": ".py",
    "shellcheck": ".sh .bash",
    "biome": ".js .cjs .mjs .ts .tsx .css",
    "vet": ".go",
    "javac": ".java",
    "cc": ".c .h",
    "php": ".php",
}
# The endings of files that aren't source code. A script is known by its first line, whatever its name.
DATA = """.bin .cfg .conf .config .csv .gz .html .imports .ini .json .jsonl .kunci .lock .log .md .mod .pem .pic .png .properties .service
    .sum .svg .tbd .timer .toml .tpl .tsv .txt .typed .wal .xml .yaml .yml"""
# What other steps of CI lint by whole directories: each library's check.sh, and tests/root/packages/lint.
# ui/dist is generated, and version_N.sql is the fence of an earlier release, which must stay as it was.
ELSEWHERE = re.compile(
    r"""(sdk/python|packaging|tests/root/packages)/.*\.py
    | sdk/typescript/.*\.[cm]?[jt]s
    | sdk/go/(?!integrations/|kubernetes/).*(?<!_windows)(?<!_darwin)\.go
    | sdk/java/((kunci-[^/]+|installed|integrations)/src/.*|(conformance|conformance/spring|examples)/[^/]+)\.java
    | tests/root/system/\w+/version_\d+\.sql
    | ui/dist/.*""",
    re.VERBOSE,
)
NO_LINTER = "no linter"


def tracked() -> list[str]:
    names = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout
    return [name for name in names.split("\0") if (ROOT / name).is_file()]


def older() -> set[str]:
    lines = (line.split() for line in (HERE / "older.txt").read_text().splitlines() if not line.startswith("#"))
    return {f"{directory}{name}" for directory, *names in lines for name in names}


def project_of(file: Path, manifest: str) -> Path:
    """The nearest directory above the file that has this manifest, or else the root."""
    return next(directory for directory in file.parents if directory == ROOT or (directory / manifest).exists())


def named_in(*files: Path) -> set[Path]:
    """What the files name as a `path`: a source file, or the directory of a crate, which cargo makes a member."""
    return {(file.parent / path).resolve() for file in files for path in re.findall(r'path = "([^"]+)"', file.read_text())}


@cache
def under_clippy() -> set[Path]:
    """The members of the workspace, and the files and directories that they take from other directories."""
    patterns = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["members"]
    members = {member for pattern in patterns for member in ROOT.glob(pattern)}
    taken = named_in(*(member / "Cargo.toml" for member in members), HERE / "outside.rs")
    taken |= named_in(*(file for file in taken if file.name == "main.rs"))
    # The modules of a main.rs or a mod.rs are in its directory.
    return members | {file.parent if file.name in ("main.rs", "mod.rs") else file for file in taken}


def linter_of(name: str, first_line: bytes = b"") -> str | None:
    """Returns `None` for data, and for a file that another step lints."""
    file = ROOT / name
    if ELSEWHERE.fullmatch(name):
        return None
    if file.suffix == ".rs":
        project = project_of(file, "Cargo.toml")
        within_project = {file, *file.parents} - set(project.parents)
        return None if within_project & under_clippy() else NO_LINTER
    for linter, suffixes in LINTERS.items():
        if file.suffix in suffixes.split():
            return linter
    if first_line.startswith(b"#!/"):
        return "shellcheck" if re.search(rb"\b(ba)?sh\b", first_line) else "ruff" if b"python" in first_line else NO_LINTER
    return None if not file.suffix or file.suffix in DATA.split() else NO_LINTER


def by_linter(names: set[str]) -> defaultdict[str, list[Path]]:
    files: defaultdict[str, list[Path]] = defaultdict(list)
    for name in sorted(names):
        with (ROOT / name).open("rb") as file:
            if linter := linter_of(name, file.readline(100)):
                files[linter].append(ROOT / name)
    return files
