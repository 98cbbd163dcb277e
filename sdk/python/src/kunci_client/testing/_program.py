"""Finds the program that the extra `testing` installs."""

import shutil
from importlib import metadata


def packaged_program() -> str | None:
    """The path of `kunci` from the package `kunci-cli`, whether or not it is on `PATH`."""
    try:
        package = metadata.distribution("kunci-cli")
    except metadata.PackageNotFoundError:
        return None
    recorded = [str(file) for file in package.files or [] if file.name == "kunci"]
    # `pip install --target` moves the program to `bin`, and doesn't correct its record.
    for path in ["bin/kunci", *recorded]:
        if program := shutil.which(str(package.locate_file(path))):
            return program
    return None
