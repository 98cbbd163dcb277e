"""Builds the image's Dockerfile without a container engine, and so without root or user namespaces.

That file only copies files and sets options, and any other instruction is refused. tests/root/packages/clone.sh compares the result with
what podman builds.
"""

import io
import json
import shlex
import sys
import tarfile
from pathlib import Path
from typing import Any

Json = dict[str, Any]

HEALTH_OPTIONS = {"--interval": "Interval", "--timeout": "Timeout", "--start-period": "StartPeriod"}
NANOSECONDS = {"s": 10**9, "m": 60 * 10**9}


def pairs(words: list[str]) -> dict[str, str]:
    return dict(word.split("=", 1) for word in words)


def health_check(arguments: str) -> Json:
    options, command = arguments.split("CMD ", 1)
    times = {HEALTH_OPTIONS[name]: int(time[:-1]) * NANOSECONDS[time[-1]] for name, time in pairs(options.split()).items()}
    return {"Test": ["CMD", *json.loads(command)], **times}


def copy(layer: tarfile.TarFile, source: Path, destination: str, owner: str, mtime: int) -> None:
    for path in [source, *sorted(source.rglob("*"))]:
        entry = tarfile.TarInfo(Path(destination.lstrip("/"), path.relative_to(source)).as_posix())
        if entry.name == "." or (path.is_dir() and entry.name in layer.getnames()):
            continue
        entry.uid, entry.gid = map(int, owner.split(":"))
        entry.mtime, entry.mode = mtime, path.stat().st_mode & 0o777
        content = b"" if path.is_dir() else path.read_bytes()
        entry.type, entry.size = tarfile.DIRTYPE if path.is_dir() else tarfile.REGTYPE, len(content)
        layer.addfile(entry, io.BytesIO(content))


def build(tree: Path, architecture: str, mtime: int) -> tuple[Json, bytes]:
    """Returns the settings of the image's containers, and its only layer as a tar file."""
    settings: Json = {"Env": [], "ExposedPorts": {}, "Labels": {}}
    content = io.BytesIO()
    lines = (tree / "Dockerfile").read_text(encoding="utf-8").replace("${TARGETARCH:-amd64}", architecture).splitlines()
    with tarfile.open(fileobj=content, mode="w") as layer:
        for line in lines:
            arguments = line.partition(" ")[2]
            match [] if line.startswith("#") else shlex.split(line):
                case [] | ["FROM", "scratch"] | ["ARG", "TARGETARCH"]:
                    pass
                case ["COPY", source, destination] if source.endswith("/"):
                    copy(layer, tree / source, destination, "0:0", mtime)
                case ["COPY", option, source, destination] if option.startswith("--chown=") and source.endswith("/"):
                    copy(layer, tree / source, destination, option.removeprefix("--chown="), mtime)
                case ["USER", user]:
                    settings["User"] = user
                case ["ENV", *variables]:
                    settings["Env"] += variables
                case ["EXPOSE", *ports]:
                    settings["ExposedPorts"] |= {f"{int(port)}/tcp": {} for port in ports}
                case ["LABEL", *labels]:
                    settings["Labels"] |= pairs(labels)
                case ["HEALTHCHECK", *_]:
                    settings["Healthcheck"] = health_check(arguments)
                case ["ENTRYPOINT" | "CMD" as instruction, *_]:
                    settings[instruction.capitalize()] = json.loads(arguments)
                case _:
                    sys.exit(f"error: the Dockerfile has `{line}`, which packaging/dockerfile.py doesn't know: add it there")
    return settings, content.getvalue()
