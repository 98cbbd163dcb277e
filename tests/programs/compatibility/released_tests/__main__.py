"""Runs the tests of an earlier release against today's code. `cargo xtask compatibility --tests-of` starts it; see ../README.md."""

import argparse
import subprocess
import sys
import time

from parts import PARTS
from release import Release


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("release", help="a release of tests.toml, such as 0.3.0")
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"some of {', '.join(PARTS)}; by default all")
    parser.add_argument("--changed", action="store_true", help="leave out the test files that today's own tests still have")
    arguments = parser.parse_intermixed_args()
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f"found no part {min(unknown)}: expected some of {', '.join(PARTS)}")

    release, failed = Release(arguments.release, only_changed=arguments.changed), []
    for part in arguments.parts or PARTS:
        print(f"--> the tests of {release.name}: {part}", flush=True)
        began = time.monotonic()
        try:
            PARTS[part](release)
        except subprocess.CalledProcessError:
            failed.append(part)
        print(f"--> {part} {'failed' if part in failed else 'passed'} after {time.monotonic() - began:.0f} s", flush=True)
    if failed:
        print(
            f"error: tests of {release.name} fail: {', '.join(failed)}. Keep the behaviour that they expect. If a test expects a wrong "
            "result, or uses a private name, list it in tests/programs/compatibility/released_tests/tests.toml.",
            file=sys.stderr,
        )
    return 1 if failed else 0


sys.exit(main())
