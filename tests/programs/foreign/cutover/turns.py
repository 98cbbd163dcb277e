"""Programs that take turns at one lock, and the verdict of the table's judge on their reports."""

import os
import sys
import threading
from collections.abc import Callable
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path

from importing import run
from servers import until
from work import report

WORK = [sys.executable, "-IS", str(Path(__file__).with_name("work.py"))]


class Turns:
    def __init__(self, directory: Path, programs: int) -> None:
        directory.mkdir()
        self.name, self.keep = directory.name, directory / "keep"
        self.files = [str(directory / str(number)) for number in range(programs)]
        for file in self.files:
            Path(file).touch()

    def start(self, stack: ExitStack, turn: Callable[[str], object]) -> None:
        """Repeats `turn` in a thread for each program. Its argument is the program's report file."""
        stop = threading.Event()

        def repeat(file: str) -> None:
            while not stop.wait(0.05):
                try:
                    turn(file)
                    report(file, "ended", "ok")
                except Exception as error:
                    report(file, "ended", f"error {error!r}")

        for file in self.files:
            thread = threading.Thread(target=repeat, args=[file], daemon=True)
            thread.start()
            stack.callback(thread.join, 5)
        stack.callback(stop.set)
        stack.callback(self.keep.unlink, missing_ok=True)

    def lines(self, word: str, file: str | None = None) -> list[list[str]]:
        lines = [line.split() for one in ([file] if file else self.files) for line in Path(one).read_text().split("\n")[:-1]]
        return sorted((line for line in lines if line[:1] == [word]), key=lambda line: int(line[1]))

    def wait_for(self, more: int, file: str | None = None) -> None:
        wanted = len(self.lines("started", file)) + more
        until(f"{more} more turns at {self.name}", lambda: len(self.lines("started", file)) >= wanted, seconds=90)

    def errors(self) -> list[str]:
        return [" ".join(line[3:]) for line in self.lines("ended") if line[2] != "ok"]

    def longest_pause(self) -> float:
        """The most seconds in which nobody worked."""
        return max(int(later[1]) - int(earlier[1]) for earlier, later in pairwise(self.lines("working"))) / 1e9

    def judge(self, code: int = 0) -> str:
        return run(os.environ["FOREIGN_JUDGE"], "judge", *self.files, code=code)
