"""Runs the linters on every source file that no other step lints.

Arguments such as `ruff mypy` choose linters. `--quick` leaves out those that first fetch and read other people's Go modules and jars.
"""

import sys
import unittest
from functools import partial
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(Path(__file__).resolve().parents[2] / name) for name in ("programs/foreign/harness", "bed/python")]

from linters import RUNS, gofmt, mypy  # noqa: E402
from room import Room  # noqa: E402
from servers import Failed  # noqa: E402
from sources import by_linter, older, tracked  # noqa: E402
from test_lint import MISTAKES  # noqa: E402


def findings(arguments: list[str]) -> list[str]:
    chosen, is_quick = [word for word in arguments if word != "--quick"], "--quick" in arguments
    room, names = Room(), set(tracked())
    found = [f"{name} is gone: remove it from tests/programs/lint/older.txt" for name in sorted(older() - names)]
    runs = {linter: partial(RUNS[linter], room, files) for linter, files in by_linter(names - older()).items()}
    runs["mypy"] = partial(mypy, room)
    if is_quick:
        runs["vet"] = partial(gofmt, room, by_linter(names - older())["vet"])
        runs.pop("javac", None)
        del MISTAKES["a.go"]
    if unknown := set(chosen) - set(runs):
        return [f"found the arguments {sorted(unknown)}, expected some of {sorted(runs)}"]
    for linter in chosen or runs:
        try:
            runs[linter]()
        except Failed as failure:
            found.append(str(failure))
    if not chosen and not unittest.main("test_lint", argv=sys.argv[:1], exit=False).result.wasSuccessful():
        found.append("a test in tests/programs/lint/test_lint.py has failed")
    return found


if __name__ == "__main__":
    sys.exit("\n".join(f"lint: {finding}" for finding in findings(sys.argv[1:])) or 0)
