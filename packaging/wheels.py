"""Packs each platform's program as a wheel, which installs it as the command `kunci`.

Usage: wheels.py PROGRAMS OUT VERSION. It writes OUT/python. With SOURCE_DATE_EPOCH set, equal input gives equal bytes.
"""

import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from programs import LICENCE, LICENCE_FILES, NAME, SUMMARY, Build, arguments, install, write

# The programs for Linux are static, so one wheel serves glibc and musl. The extra `testing` in sdk/python names the same platforms.
TAGS = {
    "linux-x86_64": ["manylinux_2_17_x86_64", "manylinux2014_x86_64", "musllinux_1_1_x86_64"],
    "linux-aarch64": ["manylinux_2_17_aarch64", "manylinux2014_aarch64", "musllinux_1_1_aarch64"],
    "macos-aarch64": ["macosx_13_0_arm64"],
}


def lay_out(root: Path, build: Build, version: str) -> None:
    stem = f"{NAME.replace('-', '_')}-{version}"
    info = root / f"{stem}.dist-info"
    install(build.program, root / f"{stem}.data/scripts", 0o755)
    metadata = ["Metadata-Version: 2.4", f"Name: {NAME}", f"Version: {version}", f"Summary: {SUMMARY}", f"License-Expression: {LICENCE}"]
    for file in [*LICENCE_FILES, build.notices]:
        install(file, info / "licenses")
        metadata.append(f"License-File: {file.name}")
    write(info / "METADATA", "\n".join(metadata))
    tags = [f"Tag: py3-none-{tag}" for tag in TAGS[build.platform]]
    write(info / "WHEEL", "\n".join(["Wheel-Version: 1.0", "Generator: kunci", "Root-Is-Purelib: false", *tags]))


def main() -> None:
    builds, out, version = arguments(TAGS)
    (out / "python").mkdir(parents=True, exist_ok=True)
    for build in builds:
        with TemporaryDirectory() as root:
            lay_out(Path(root), build, version)
            subprocess.run([sys.executable, "-m", "wheel", "pack", root, "--dest-dir", out / "python"], check=True)


if __name__ == "__main__":
    main()
