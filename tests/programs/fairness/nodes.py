"""The three nodes: their callers and policy, who leads them, and what they use of the machine."""

import json
import os
import re
import secrets
import signal
import time
import urllib.request
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any, Literal

from rows import Data
from servers import HOST, Kunci, direct, until

AccessMode = Literal["open", "required"]
# One caller owns the state of all rows together, which is more than the default policy gives it.
POLICY = {"leasesPerCallerMax": 1_000_000, "keysWithoutEndMax": 1_000_000, "sessionsMax": 400_000, "stateBytesMax": 8 << 30}
QUIET_WITHIN_SECONDS = 1
QUIET_SAMPLE_SECONDS = 0.05


@dataclass(frozen=True)
class Target:
    """What a caller knows of the cluster. The leader's port is first."""

    ports: list[int]
    token: str
    variables: dict[str, str]


class Nodes(Kunci):
    def __init__(self, logs: Path, program: Path, mode: AccessMode) -> None:
        super().__init__(logs, program, POLICY)
        self.mode = mode
        self.ports = [self.node(index).port for index in range(3)]
        self.tokens: dict[str, str] = {}
        self.process_ids: list[int] = []

    def start(self) -> None:
        super().start()
        self.process_ids = [self.process_id(index) for index in range(3)]
        for caller in ("runner", "load", "holder"):
            name = secrets.token_hex(8)
            token = f"kunci_{name}_{secrets.token_urlsafe(32)}"
            self.ask(self.port, f"/access/callers/{caller}", {"roles": ["admin"]})
            self.ask(self.port, f"/access/tokens/{name}", {"caller": caller, "sha256": sha256(token.encode()).hexdigest()})
            self.tokens[caller] = token
        self.ask(self.port, "/access/mode", {"mode": self.mode})
        until("the same term at all nodes", lambda: len(set(self.terms())) == 1)
        self.first_terms = self.terms()
        self.first_status = until("a leader", lambda: status if (status := self.status()).get("leader") is not None else None)

    def ask(self, port: int, path: str, put: Data = None) -> str:
        headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {self.tokens['runner']}"} if self.tokens else {})
        body = json.dumps(put).encode() if put else None
        request = urllib.request.Request(f"http://{HOST}:{port}{path}", body, headers, method="PUT" if put else "GET")
        with direct.open(request, timeout=5) as response:
            return str(response.read().decode())

    def status(self) -> Any:
        return json.loads(self.ask(self.port, "/cluster"))

    def term(self, port: int) -> int:
        return int(re.findall(r"\nkunci_term (\d+)", self.ask(port, "/metrics"))[0])

    def terms(self) -> list[int]:
        return [self.term(port) for port in self.ports]

    def target_of(self, caller: str) -> Target:
        (leader,) = (node for node in self.first_status["nodes"] if node["id"] == self.first_status["leader"])
        ports = sorted(self.ports, key=lambda port: leader["address"] != f"{HOST}:{port}")
        variables = {"token": self.tokens[caller], "mode": self.mode, "peer": leader["peer"]}
        variables |= {"level": str(self.first_status["featureLevel"]), "later": str(int(time.time()) + 3600)}
        return Target(ports, self.tokens[caller] if self.mode == "required" else "", variables)

    def leadership_faults(self) -> list[str]:
        try:
            if (terms := self.terms()) != self.first_terms:
                return [f"there was an election: term {self.first_terms[0]} became {max(terms)}"]
            leader = self.status().get("leader")
        except OSError as error:
            return [f"a node doesn't say who leads: {error}"]
        return [] if leader == self.first_status["leader"] else [f"leader {self.first_status['leader']} became {leader}"]

    def become_quiet(self) -> bool:
        """Waits briefly until the nodes together use at most a fifth of a core."""
        deadline = time.monotonic() + QUIET_WITHIN_SECONDS
        while time.monotonic() < deadline:
            before = processor_ticks(self.process_ids)
            time.sleep(QUIET_SAMPLE_SECONDS)
            if processor_ticks(self.process_ids) - before <= QUIET_SAMPLE_SECONDS * os.sysconf("SC_CLK_TCK") / 5:
                return True
        return False

    def kill(self) -> None:
        # A node that is asked to stop would first work off its backlog.
        while self.process_ids:
            with suppress(ProcessLookupError):
                os.kill(self.process_ids.pop(), signal.SIGKILL)
        super().kill()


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
