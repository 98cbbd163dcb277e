"""Lints the ZooKeeper suites and the ZooKeeper benchmark: ruff, javac's warnings, gofmt, and the syntax of the scripts."""

import sys

sys.dont_write_bytecode = True

from room import FOREIGN, Failed, Room  # noqa: E402

FOLDERS = [FOREIGN / "zookeeper", FOREIGN.parent.parent / "bench/zookeeper"]
RUFF = ["-m", "ruff", "check", "--isolated", "--no-cache", "--target-version=py311", "--output-format=concise"]
RUFF += ["--select=B,C4,E,F,PIE,RET,RUF,SIM,UP,W", "--line-length=140"]
# The two that are left out warn about other people's jars.
JAVAC = ["-Xlint:all,-path,-classfile", "-Werror"]
GOFMT = ["sh", "-c", 'gofmt "$0" | diff "$0" -']


def files(pattern: str) -> list:
    return sorted(file for folder in FOLDERS for file in folder.rglob(pattern))


def main() -> None:
    room = Room()
    room.call([str(room.venv(FOREIGN / "requirements/ruff.txt")), *RUFF, *map(str, FOLDERS)])
    for project in {file.parent for file in files("*.java")}:
        room.maven(project, *JAVAC, pom=FOREIGN / "zookeeper/java/pom.xml")
    for pattern, check in (("*.mjs", ["node", "--check"]), ("*.sh", ["bash", "-n"]), ("*.go", GOFMT)):
        for file in files(pattern):
            room.call([*check, str(file)])


if __name__ == "__main__":
    try:
        main()
    except Failed as failure:
        sys.exit(f"lint: {failure}")
