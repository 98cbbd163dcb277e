"""Redis' own Tcl tests of its commands, from Debian's source package. `tcl/driver.tcl` runs them."""

from __future__ import annotations

import hashlib
import subprocess
import tempfile
from pathlib import Path

from room import Room, unpack
from servers import Failed, Target
from suite import Run, Suite

DRIVER = Path(__file__).resolve().parent / "tcl/driver.tcl"
VERSION = "7.0.15"
# Of the archive that Redis' authors published, which Debian's revisions share.
SHA256 = "4b1dc4ee6d622a09fff9c6777191209750fb5e5a725ef78ea012d6eef4c22982"


def source_lines() -> str:
    """The system's Debian archives, as lines of a sources.list for source packages."""
    argv = ["apt-get", "indextargets", "--format", "deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)"]
    found = subprocess.run([*argv, "Created-By: Packages", "Origin: Debian", "Component: main"], capture_output=True, text=True)
    if not found.stdout.strip():
        raise Failed(f"apt-get knows no Debian archive; apt-get update may help\n{found.stderr}")
    return "".join(f"{line}\n" for line in sorted(set(found.stdout.splitlines())))


def source(room: Room) -> Path:
    """Redis' unpacked source. apt gets lists of its own, so this needs no root and leaves the system's as they are."""

    def make(directory: Path) -> None:
        with tempfile.TemporaryDirectory(dir=directory) as name:
            state = Path(name)
            (state / "lists/partial").mkdir(parents=True)
            (state / "sources.list").write_text(source_lines())
            apt = ["apt-get", "-o", f"Dir::Etc::SourceList={state}/sources.list", "-o", "Dir::Etc::SourceParts=-"]
            apt += ["-o", f"Dir::State::Lists={state}/lists", "-o", f"Dir::Cache={state}"]
            room.download([*apt, "update"])
            room.download([*apt, "source", "--download-only", "redis"], cwd=state)
            archive = state / f"redis_{VERSION}.orig.tar.gz"
            if not archive.exists() or hashlib.sha256(archive.read_bytes()).hexdigest() != SHA256:
                raise Failed(f"Debian's source package of redis isn't the pinned {VERSION}, which Debian 12 has")
            unpack(archive, directory / "unpacked")

    return room.once(f"sources/redis-server-{VERSION}", make) / f"unpacked/redis-{VERSION}"


def unit(path: str, tests: int, on_request: bool = False) -> Suite:
    def run(room: Room, _target: Target) -> Run:
        return Run(["tclsh8.6", str(DRIVER), path], source(room))

    name = f"tcl-{path.rpartition('/')[2]}"
    about = f"Redis {VERSION}, its own tests/{path}.tcl"
    return Suite(name, about, run, tests, needs=("apt-get", "tclsh8.6"), on_request=on_request)


SUITES = [
    unit("unit/type/string", 77),
    unit("unit/type/incr", 26),
    unit("unit/type/hash", 74),
    unit("unit/type/list", 241),
    # Two stress tests of 46,000 commands each.
    unit("unit/type/list-2", 3, on_request=True),
    unit("unit/type/set", 100),
    unit("unit/type/zset", 313),
    unit("unit/expire", 67),
    unit("unit/keyspace", 54),
    unit("unit/scan", 18),
    unit("unit/multi", 63),
    unit("unit/pubsub", 31),
    unit("unit/scripting", 118),
    unit("unit/tracking", 55),
]
