"""One turn of work under a lock, reported as the table of holders expects. It lasts while a file `keep` is beside the reports."""

import os
import sys
import time
from collections.abc import Callable


def report(file: str, word: str, detail: object = "") -> None:
    with open(file, "a") as reports:
        reports.write(f"{word} {time.monotonic_ns()} {detail}\n")


def work(file: str, token: object = "", each_step: Callable[[], None] = lambda: None) -> None:
    report(file, "started", token)
    step = 0
    while (step := step + 1) < 4 or os.path.exists(f"{os.path.dirname(file)}/keep"):
        each_step()
        report(file, "working")
        time.sleep(0.03)


if __name__ == "__main__":
    # The second argument names the variable with the token.
    work(sys.argv[1], os.environ[sys.argv[2]] if sys.argv[2:] else "")
