"""kunci nodes that a test can kill, pause, or cut off from their peers while clients still reach them, and processes of clients."""

import json
import os
import queue
import signal
import socket
import subprocess
import threading
from contextlib import ExitStack, suppress

from servers import HOST, Server, until


def kunci(*arguments):
    done = subprocess.run([os.environ["KUNCI_BIN"], *arguments], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Actor:
    """Controls a client that takes orders as zookeeper/own/java/Actor.java does."""

    def __init__(self, argv):
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.answers, self.events = queue.Queue(), {}
        background(self.listen)

    def listen(self):
        for line in self.process.stdout:
            when, _, what = line.strip().partition(" ")
            if when == "=":
                self.answers.put(what)
            else:
                self.events.setdefault(what, int(when) / 1e9)

    def tell(self, order):
        print(order, file=self.process.stdin, flush=True)

    def answer(self):
        return self.answers.get(timeout=45)

    def ask(self, order):
        self.tell(order)
        return self.answer()

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def hears(self, event):
        """Waits for an event. Returns when it first came, on the machine's monotonic clock."""
        return until(event, lambda: self.events.get(event), 45)


class Node(Server):
    """One `kunci server`. `access` has the options that commands need to reach it."""

    protocols = "http,native,redis,zookeeper"

    def __init__(self, logs, *options, access=()):
        super().__init__(logs)
        self.address, self.options, self.access, self.is_cut = self.target.address, options, access, False

    def start(self):
        places = ["--data", self.data.name, "--listen", self.address, "--peer", f"{HOST}:{self.port + 1}"]
        self.spawn([os.environ["KUNCI_BIN"], "server", "--protocols", self.protocols, *places, *self.options])
        self.wait_for(lambda: socket.create_connection((HOST, self.port)).close() is None)
        if "--wait-for-cluster" not in self.options:
            self.wait_for(lambda: "serving clients" in self.log.read_text())

    def pause(self) -> None:
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)

    def resume(self) -> None:
        self.process.send_signal(signal.SIGCONT)

    def command(self, *arguments):
        return json.loads(kunci(*arguments, "--json", "--endpoints", self.address, *self.access))


class Cluster(ExitStack):
    """Three nodes that talk through relays, which drop all bytes from and to a node that `is_cut`."""

    def form(self, logs, node=Node):
        self.nodes = []
        for _ in range(3):
            relay = self.enter_context(socket.create_server((HOST, 0)))
            self.callback(relay.shutdown, socket.SHUT_RDWR)
            peer = f"{HOST}:{relay.getsockname()[1]}"
            self.nodes.append(self.enter_context(node(logs, "--wait-for-cluster", "--advertise-peer", peer)))
            background(self.accept, relay, self.nodes[-1])
            self.nodes[0].command("cluster", *(["add", peer] if self.nodes[1:] else ["init", "--open"]))

    def split(self, role):
        """A node that is the "leader" or a "follower", and the addresses of the two others."""
        leader = self.nodes[int(until("a leader", lambda: self.nodes[0].command("cluster", "status").get("leader"))) - 1]
        chosen = next(node for node in self.nodes if (node is leader) == (role == "leader"))
        return chosen, ",".join(node.address for node in self.nodes if node is not chosen)

    def accept(self, relay, node):
        with suppress(OSError):
            while True:
                background(self.link, relay.accept()[0], node)

    def link(self, near, node):
        with suppress(OSError, json.JSONDecodeError), near, socket.create_connection((HOST, node.port + 1)) as far:
            # The first message names the caller: crates/transport/src/handshake.rs.
            head = near.recv(16, socket.MSG_WAITALL)
            hello = near.recv(int.from_bytes(head[8:12]), socket.MSG_WAITALL)
            ends = [node, self.nodes[json.loads(hello)["caller"]["node_id"] - 1]]
            if not any(end.is_cut for end in ends):
                far.sendall(head + hello)
            background(copy, far, near, ends)
            copy(near, far, ends)


def copy(source, sink, ends):
    with suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(65536):
            if not any(node.is_cut for node in ends):
                sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)
