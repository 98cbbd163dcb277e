"""The clusters and clients that the tests share."""

import json
import os
import queue
import subprocess
from pathlib import Path

from cluster import Node, RelayedCluster, background
from servers import SILENCE

PROGRAMS = json.loads(os.environ["FOREIGN_PROGRAMS"])
LOGS = Path(os.environ["FOREIGN_RESULTS"]).parent
MASTER = "orders"


class Actor:
    """A process with two clients of one library. An order is `CLIENT VERB NAME`, and its answer `true`, `false` or an error."""

    def __init__(self, cluster, library, token="", first="leader"):
        # `first` is the role of the first sentinel in the clients' list.
        node, others = cluster.split(first)
        argv = [*PROGRAMS[library], f"{node.address},{others}", MASTER, token]
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        cluster.callback(self.process.wait)
        cluster.callback(self.process.kill)
        self.answers = queue.Queue()
        background(self.listen)

    def listen(self):
        for line in self.process.stdout:
            self.answers.put(line.strip())
        self.answers.put("ended")

    def ask(self, order):
        print(order, file=self.process.stdin, flush=True)
        return self.answers.get(timeout=300)


def formed(stack, profile=SILENCE, node=Node):
    return stack.enter_context(RelayedCluster(LOGS, "--redis-master-names", MASTER, profile=profile, node=node))


def require_access(cluster, directory, *rules):
    """Returns the token of a caller that has only these rules."""
    node = cluster.nodes[0]
    node.command("access", "role", "put", "worker", *(f"--rule={rule}" for rule in rules))
    for caller in ("admin", "worker"):
        node.command("access", "caller", "put", caller, "--role", caller)
        node.command("access", "token", "new", caller, "--file", directory / caller)
    cluster.use_access("--access-token-file", directory / "admin")
    node.command("access", "mode", "required")
    return (directory / "worker").read_text().strip()
