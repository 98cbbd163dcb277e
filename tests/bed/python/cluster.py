"""Starts kunci's nodes, and forms clusters and federations of them. KUNCI_BIN names the program, or else the PATH has it."""

import json
import os
import shutil
import socket
import ssl
import threading
import urllib.request
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any

from servers import HANG_SECONDS, HOST, TEST, Ensemble, Failed, Profile, Server, direct, output_of


def program() -> str:
    name = os.environ.get("KUNCI_BIN", "kunci")
    if not (found := shutil.which(name)):
        raise Failed(f"found no program {name!r}: set KUNCI_BIN to the path of a kunci")
    return os.path.abspath(found)


def kunci(*arguments: object) -> str:
    """Runs a command that must succeed, and returns its standard output."""
    return output_of(program(), *arguments)


def background(work: Callable[..., object], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Node(Server):
    """One `kunci server`. Without the option `--wait-for-cluster` it forms a cluster by itself."""

    # Only a `RelayedCluster` obeys it.
    is_cut = False
    # The options that commands need to reach the node, each followed by its value: `--ca` and `--access-token-file`.
    access: tuple[str | Path, ...] = ()

    def argv(self) -> list[str]:
        return [program(), "server", "--data", self.data.name, "--listen", self.address, "--peer", self.peer, *self.options]

    def answers(self) -> bool:
        socket.create_connection((self.target.host, self.port), HANG_SECONDS).close()
        return "--wait-for-cluster" in self.options or bool(self.get("/readyz"))

    def command(self, *arguments: object) -> Any:
        """Runs a command of `kunci` against this node, and returns its JSON."""
        return json.loads(kunci(*arguments, "--json", "--endpoints", self.address, *self.access))

    def get(self, path: str) -> str:
        """The body of the answer. A status other than success raises `OSError`."""
        access = dict(zip(self.access[::2], self.access[1::2], strict=True))
        ca, token = access.get("--ca"), access.get("--access-token-file")
        headers = {"Authorization": f"Bearer {Path(token).read_text().strip()}"} if token else {}
        request, opener = urllib.request.Request(f"{'https' if ca else 'http'}://{self.address}{path}", headers=headers), direct
        if ca:
            tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=ca))
            opener = urllib.request.build_opener(tls, urllib.request.ProxyHandler({}))
        with opener.open(request, timeout=HANG_SECONDS) as answer:
            return str(answer.read().decode())

    def metric(self, series: str) -> float:
        return float(self.get("/metrics").split(f"\n{series} ")[1].split()[0])

    def leads(self) -> bool:
        status = json.loads(self.get("/cluster"))
        return bool(status["nodeId"] and status["leader"] == status["nodeId"])


class Cluster(Ensemble[Node]):
    """Nodes that form a cluster when `with` is entered. Until then, each node's `options` can be changed."""

    def __init__(self, logs: Path, *options: object, profile: Profile = TEST, size: int = 3, node: Callable[..., Node] = Node) -> None:
        super().__init__([node(logs, "--wait-for-cluster", *options, profile=profile) for _ in range(size)])
        self.forming: tuple[str | Path, ...] = ("--open",)

    def secure(self, directory: Path) -> None:
        """Makes the cluster require TLS and access tokens. `directory` gets the certificates, and the token `admin.token`."""
        ca, token = directory / "ca.pem", directory / "admin.token"
        kunci("cert", "ca", "--dir", directory)
        for number, node in enumerate(self.nodes, 1):
            kunci("cert", "node", number, "--host", node.target.host, "--host", f"node{number}", "--dir", directory)
            for use in ("tls", "peer"):
                node.options += [f"--{use}-cert={directory}/node-{number}.pem", f"--{use}-key={directory}/node-{number}.key"]
            node.options.append(f"--peer-ca={ca}")
        self.forming = ("--ca", ca, "--admin-token-file", token)
        self.use_access("--ca", ca, "--access-token-file", token)

    def use_access(self, *access: str | Path) -> None:
        for node in self.nodes:
            node.access = access

    def start(self) -> None:
        """Also starts a cluster again after all its nodes have ended."""
        super().start()
        if self.forming:
            kunci("cluster", "form", *self.forming, "--endpoints", self.endpoints, "--retry-timeout", f"{HANG_SECONDS}s")
            self.forming = ()
        for node in self.nodes:
            node.wait_for(partial(node.get, "/readyz"))

    def join(self, name: str, cell: "Cluster") -> None:
        """Makes another cluster a cell of the federation whose root this one is."""
        self.nodes[0].command("cells", "join", name, cell.endpoints)

    def follower(self) -> Node:
        """A node that has to forward its clients' requests, unless it is the only one."""
        return self.nodes[(self.nodes.index(self.leader()) + 1) % len(self.nodes)]

    def split(self, role: str) -> tuple[Node, str]:
        """A node that is the "leader" or a "follower", and the addresses of the others."""
        chosen = self.leader() if role == "leader" else self.follower()
        return chosen, ",".join(node.address for node in self.nodes if node is not chosen)


class RelayedCluster(Cluster):
    """Its nodes talk through relays, which drop all bytes from and to a node that `is_cut`. Clients still reach that node."""

    def start(self) -> None:
        for node in self.nodes:
            relay = self.enter_context(socket.create_server((HOST, node.port + 2)))
            self.callback(relay.shutdown, socket.SHUT_RDWR)
            node.options.append(f"--advertise-peer={HOST}:{node.port + 2}")
            background(self.accept, relay, node)
        super().start()

    def accept(self, relay: socket.socket, node: Node) -> None:
        with suppress(OSError):
            while True:
                background(self.link, relay.accept()[0], node)

    def link(self, near: socket.socket, node: Node) -> None:
        with suppress(OSError, json.JSONDecodeError), near, socket.create_connection((HOST, node.port + 1)) as far:
            # The first message names the caller: crates/transport/src/handshake.rs.
            head = near.recv(16, socket.MSG_WAITALL)
            hello = near.recv(int.from_bytes(head[8:12]), socket.MSG_WAITALL)
            ends = [node, self.nodes[json.loads(hello)["caller"]["node_id"] - 1]]
            if not any(end.is_cut for end in ends):
                far.sendall(head + hello)
            background(copy, far, near, ends)
            copy(near, far, ends)


def copy(source: socket.socket, sink: socket.socket, ends: Sequence[Node]) -> None:
    """Passes bytes on until the source ends, and drops those that come while one of `ends` is cut."""
    with suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            if not any(node.is_cut for node in ends):
                sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
