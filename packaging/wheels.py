"""Packs each platform's program as a wheel, which installs it as the command `kunci`.

Usage: wheels.py PROGRAMS OUT VERSION. It writes OUT/python. The files get the time SOURCE_DATE_EPOCH, and equal input gives equal bytes.
"""

import base64
import hashlib
import os
import subprocess
import time
import zipfile
from pathlib import Path
from tempfile import TemporaryDirectory

from programs import ADDRESS, LICENCE, LICENCE_FILES, NAME, SUMMARY, Build, install, install_manual, run, write

# A release's Linux programs are static, so one wheel serves glibc and musl. The extra `testing` in sdk/python names the same platforms.
TAGS = {
    "linux-x86_64": ["manylinux_2_17_x86_64", "manylinux2014_x86_64", "musllinux_1_1_x86_64"],
    "linux-aarch64": ["manylinux_2_17_aarch64", "manylinux2014_aarch64", "musllinux_1_1_aarch64"],
    "macos-aarch64": ["macosx_13_0_arm64"],
}
FIRST_ZIP_TIME = (1980, 1, 1, 0, 0, 0)
DESCRIPTION = f"{SUMMARY}.\n\nThis package installs the command `kunci`. The library for Python is the package `kunci-client`."


def tags_of(build: Build) -> list[str]:
    """A dynamically linked program needs the libraries of the machine that built it, so its tag promises no other distribution."""
    if build.platform.startswith("linux-") and b" INTERP " in subprocess.check_output(["readelf", "--program-headers", build.program]):
        return [build.platform.replace("-", "_")]
    return TAGS[build.platform]


def lay_out(root: Path, stem: str, build: Build, version: str) -> None:
    info = root / f"{stem}.dist-info"
    install(build.program, root / f"{stem}.data/scripts", 0o755)
    install_manual(root / f"{stem}.data/data/share/doc/kunci")
    metadata = ["Metadata-Version: 2.4", f"Name: {NAME}", f"Version: {version}", f"Summary: {SUMMARY}", f"License-Expression: {LICENCE}"]
    if ADDRESS:
        metadata.append(f"Project-URL: Repository, {ADDRESS}")
    for file in [*LICENCE_FILES, build.notices]:
        install(file, info / "licenses")
        metadata.append(f"License-File: {file.name}")
    write(info / "METADATA", "\n".join([*metadata, "Description-Content-Type: text/markdown", "", DESCRIPTION]))
    tags = [f"Tag: py3-none-{tag}" for tag in tags_of(build)]
    write(info / "WHEEL", "\n".join(["Wheel-Version: 1.0", "Generator: kunci", "Root-Is-Purelib: false", *tags]))


def record_line(root: Path, file: Path) -> str:
    content = file.read_bytes()
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
    return f"{file.relative_to(root)},sha256={digest},{len(content)}"


def pack(root: Path, stem: str, wheel: Path) -> None:
    files, record = sorted(path for path in root.rglob("*") if path.is_file()), root / f"{stem}.dist-info/RECORD"
    write(record, "\n".join([*(record_line(root, file) for file in files), f"{record.relative_to(root)},,"]))
    made_at = max(time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH", "0")))[:6], FIRST_ZIP_TIME)
    with zipfile.ZipFile(wheel, "w") as archive:
        for file in [*files, record]:
            entry = zipfile.ZipInfo(str(file.relative_to(root)), made_at)
            entry.external_attr = file.stat().st_mode << 16
            archive.writestr(entry, file.read_bytes(), zipfile.ZIP_DEFLATED)


def main(builds: list[Build], out: Path, version: str) -> None:
    stem = f"{NAME.replace('-', '_')}-{version}"
    for build in builds:
        wheel = out / f"{stem}-py3-none-{'.'.join(sorted(tags_of(build)))}.whl"
        with TemporaryDirectory() as root:
            lay_out(Path(root), stem, build, version)
            pack(Path(root), stem, wheel)


if __name__ == "__main__":
    run("python", main)
