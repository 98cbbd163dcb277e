"""Two cells, and the clients that a test connects to them."""

import os
import shlex
from contextlib import ExitStack
from pathlib import Path

from actor import Actor
from cluster import Cluster, Node, kunci
from kazoo.client import KazooClient
from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry
from servers import Server, http, until

LOGS = Path(os.environ["FOREIGN_RESULTS"]).parent
SECONDS_MAX = 30
IN_EU = "is in cell eu"
# The error during a move to `eu`, or after it.
MOVED = f"is moving to another cell|{IN_EU}"


class Cells:
    """The cells `root` and `eu`, each as the node that clients use."""

    def __init__(self, root: Cluster, eu: Cluster) -> None:
        root.join("eu", eu)
        self.root, self.eu = root.follower(), eu.follower()

    def command(self, words: str) -> str:
        return kunci(*words.split(), "--endpoints", self.root.address)

    def states(self) -> list[str]:
        return [cell["state"] for cell in http(self.root.port, "/cells")["cells"]]

    def phases(self) -> list[str]:
        return [move["phase"] for move in http(self.root.port, "/cells")["moves"]]

    def begin_waiting_move(self, namespace: str) -> None:
        self.command(f"cells move {namespace} eu --no-wait")
        until("the move waits", lambda: self.phases() == ["draining"])

    def await_move(self) -> None:
        until("the move ends", lambda: not self.phases())


class Clients(ExitStack):
    """Starts clients, and ends them with the test."""

    def redis(self, cell: Server, database: int = 0, protocol: int = 2) -> Redis:
        """It doesn't retry, which would hide a closed connection."""
        url = f"redis://{cell.target.address}/{database}?protocol={protocol}&socket_timeout={SECONDS_MAX}"
        client: Redis = self.enter_context(Redis.from_url(url, decode_responses=True, retry=Retry(NoBackoff(), 0)))
        return client

    def kazoo(self, cell: Server, *logins: str) -> KazooClient:
        client = KazooClient(cell.target.address, timeout=SECONDS_MAX, auth_data=[("digest", login) for login in logins])
        self.callback(client.close)
        self.callback(client.stop)
        client.start(SECONDS_MAX)
        return client

    def redisson(self, cell: Server, database: int) -> Actor:
        return self.java("FOREIGN_REDISSON", cell.target.address, str(database))

    def curator(self, cell: Server) -> Actor:
        return self.java("FOREIGN_CURATOR", cell.target.address)

    def java(self, variable: str, *arguments: str) -> Actor:
        actor = Actor([*shlex.split(os.environ[variable]), *arguments])
        self.callback(actor.process.wait)
        self.callback(actor.process.kill)
        return actor


def await_watches(cell: Node, count: int) -> None:
    """Waits until the node that clients use has exactly so many watches, of all protocols."""
    until(f"{count} watches", lambda: cell.metric("kunci_key_watches") == count)
