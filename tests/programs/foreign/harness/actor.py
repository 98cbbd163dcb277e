"""Controls a client in a process of its own."""

import os
import queue
import signal
import subprocess
from collections.abc import Sequence

from cluster import background
from servers import HANG_SECONDS, until


class Actor:
    """Controls a client that takes orders as zookeeper/own/java/Actor.java does."""

    def __init__(self, argv: Sequence[str]) -> None:
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.answers: queue.Queue[str] = queue.Queue()
        self.events: dict[str, float] = {}
        background(self.listen)

    def listen(self) -> None:
        for line in self.process.stdout or ():
            when, _, what = line.strip().partition(" ")
            if when == "=":
                self.answers.put(what)
            else:
                self.events.setdefault(what, int(when) / 1e9)

    def tell(self, order: str) -> None:
        print(order, file=self.process.stdin, flush=True)

    def answer(self) -> str:
        return self.answers.get(timeout=HANG_SECONDS)

    def ask(self, order: str) -> str:
        self.tell(order)
        return self.answer()

    def pause(self) -> None:
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def hears(self, event: str) -> float:
        """Waits for an event. Returns when it first came, on the machine's monotonic clock."""
        return until(event, lambda: self.events.get(event))
