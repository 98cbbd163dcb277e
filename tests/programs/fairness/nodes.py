"""The three nodes: their callers and policy, who leads them, and what they use of the machine."""

import json
import os
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from cluster import Cluster
from servers import Profile, until

AccessMode = Literal["open", "required"]
# One caller owns the state of all rows together, which is more than the default policy gives it.
POLICY = {"leasesPerCallerMax": 1_000_000, "keysWithoutEndMax": 1_000_000, "sessionsMax": 400_000, "stateBytesMax": 8 << 30}
OPTIONS = ["--protocols", "http,native,redis,etcd,zookeeper", "--redis-flush", "--redis-redlock", "redlock:*"]
QUIET_WITHIN_SECONDS = 1
QUIET_SAMPLE_SECONDS = 0.05


@dataclass(frozen=True)
class Target:
    """What a caller knows of the cluster. The leader's port is first."""

    ports: list[int]
    token: str
    variables: dict[str, str]


class Nodes(Cluster):
    def __init__(self, logs: Path, profile: Profile, mode: AccessMode) -> None:
        super().__init__(logs, *OPTIONS, profile=profile)
        self.mode = mode
        self.token_files = {caller: logs / f"{caller}-{self.nodes[0].port}.token" for caller in ("runner", "load", "holder")}

    def start(self) -> None:
        super().start()
        node = self.nodes[0]
        node.command("policy", *(f"{name}={value}" for name, value in POLICY.items()))
        for caller, file in self.token_files.items():
            node.command("access", "caller", "put", caller, "--role", "admin")
            node.command("access", "token", "new", caller, "--file", file)
            self.callback(file.unlink)
        self.use_access("--access-token-file", self.token_files["runner"])
        node.command("access", "mode", self.mode)
        self.first_term = until("the same term at all nodes", lambda: terms.pop() if len(terms := self.terms()) == 1 else None)
        self.first_leader = self.leader()
        self.level = json.loads(node.get("/cluster"))["featureLevel"]

    def terms(self) -> set[float]:
        return {node.metric("kunci_term") for node in self.nodes}

    def target_of(self, caller: str) -> Target:
        ports = [node.port for node in sorted(self.nodes, key=lambda node: node is not self.first_leader)]
        token = self.token_files[caller].read_text().strip()
        variables = {"token": token, "mode": self.mode, "peer": self.first_leader.peer}
        variables |= {"level": str(self.level), "later": str(int(time.time()) + 3600)}
        return Target(ports, token if self.mode == "required" else "", variables)

    def leadership_faults(self) -> list[str]:
        try:
            if (terms := self.terms()) != {self.first_term}:
                return [f"there was an election: term {self.first_term:.0f} became {max(terms):.0f}"]
            return [] if self.first_leader.leads() else ["the leader has stepped down"]
        except OSError as error:
            return [f"a node doesn't say who leads: {error}"]

    def become_quiet(self) -> bool:
        """Waits briefly until the nodes together use at most a fifth of a core."""
        deadline = time.monotonic() + QUIET_WITHIN_SECONDS
        while time.monotonic() < deadline:
            before = processor_ticks(self.process_ids())
            time.sleep(QUIET_SAMPLE_SECONDS)
            if processor_ticks(self.process_ids()) - before <= QUIET_SAMPLE_SECONDS * os.sysconf("SC_CLK_TCK") / 5:
                return True
        return False


def stat_total(process_ids: list[int], *fields: int) -> int:
    """The sum of fields of /proc/PID/stat, numbered as in proc(5)."""
    total = 0
    for process_id in process_ids:
        with suppress(OSError):
            after_name = Path(f"/proc/{process_id}/stat").read_text().rpartition(")")[2].split()
            total += sum(int(after_name[field - 3]) for field in fields)
    return total


def processor_ticks(process_ids: list[int]) -> int:
    return stat_total(process_ids, 14, 15)


def memory_share(process_ids: list[int]) -> float:
    return stat_total(process_ids, 24) / os.sysconf("SC_PHYS_PAGES")
