"""Packs the programs for npm: a package for each platform, and one with the command `kunci` that has those as optional dependencies.

Usage: npm.py PROGRAMS OUT VERSION. It writes OUT/npm. Equal input gives equal bytes.
"""

import json
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from programs import ADDRESS, LICENCE, LICENCE_FILES, NAME, REPO, SUMMARY, Build, install, install_manual, run, write

# Node's `process.platform` and `process.arch`, from which the launcher and sdk/typescript derive a package's name.
PLATFORMS = {
    "linux-x86_64": ("linux", "x64"),
    "linux-aarch64": ("linux", "arm64"),
    "macos-aarch64": ("darwin", "arm64"),
}
LAUNCHER = REPO / "packaging/npm/kunci.bin"


def pack(manifest: dict[str, object], programs: list[Path], licences: list[Path], out: Path) -> None:
    with TemporaryDirectory() as stage:
        root = Path(stage, "package")
        for file in programs:
            install(file, root / "bin", 0o755)
        for file in licences:
            install(file, root)
        if "bin" in manifest:
            install_manual(root)
        # Without `preferUnplugged`, Yarn leaves a package in a zip file, where no program can run.
        write(root / "package.json", json.dumps({**manifest, "license": LICENCE, "preferUnplugged": True}, indent=2))
        options = ["--offline", "--no-update-notifier", "--loglevel=warn", f"--cache={stage}/cache", f"--pack-destination={out}"]
        subprocess.run(["npm", "pack", *options], cwd=root, stdout=subprocess.DEVNULL, check=True)


def main(builds: list[Build], out: Path, version: str) -> None:
    common: dict[str, object] = {"name": NAME, "version": version, "description": SUMMARY}
    if ADDRESS:
        common["repository"] = f"git+{ADDRESS}.git"
    # Only what is packed here is named, because npm would ask its registry for any other package.
    packed: dict[str, str] = {}
    for build in builds:
        system, cpu = PLATFORMS[build.platform]
        name = f"{NAME}-{system}-{cpu}"
        pack({**common, "name": name, "os": [system], "cpu": [cpu]}, [build.program], [*LICENCE_FILES, build.notices], out)
        packed[name] = version
    manifest = {**common, "bin": {"kunci": f"bin/{LAUNCHER.name}"}, "optionalDependencies": packed}
    pack(manifest, [LAUNCHER, LAUNCHER.with_name("command.cjs")], LICENCE_FILES, out)


if __name__ == "__main__":
    run("npm", main)
