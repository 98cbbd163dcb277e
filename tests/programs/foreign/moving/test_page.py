"""Every command of docs/moving.md runs, and says what the page shows; `…` stands for anything."""

import os
import re
import subprocess
from pathlib import Path

from room import FOREIGN
from servers import Redis, Server

PAGE = FOREIGN.parents[2] / "docs/moving.md"
NEXT = "--- next command ---"


class Cluster(Server):
    """The cluster that the page starts."""

    def argv(self):
        return ["bash", "-c", f"cd {self.data.name} && exec {self.options[0]} --base-port {self.port}"]

    def answers(self):
        return " is up" in self.log.read_text()

    def kill(self):
        self.stop()


def narrow(text):
    return "\n".join(" ".join(line.split()) for line in text.strip().splitlines())


def test_the_commands_say_what_the_page_shows(logs, tmp_path, monkeypatch):
    blocks = "".join(re.findall(r"```console\n(.*?)```", PAGE.read_text(), re.DOTALL))
    (start, _), *steps = [step.split("\n", 1) for step in re.split(r"^\$ ", blocks, flags=re.MULTILINE)[1:]]
    (tmp_path / "kunci").symlink_to(Path(os.environ["KUNCI_BIN"]))
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    with Cluster(logs, start) as cluster, Redis(logs) as store:
        ports = {"6379": store.port, **{str(7400 + 10 * index): cluster.port + 10 * index for index in range(3)}}
        steps = [[re.sub("|".join(ports), lambda shown: str(ports[shown[0]]), text) for text in step] for step in steps]
        script = "".join(f'{command}\necho "{NEXT} $?"\n' for command, _ in steps)
        env = {**os.environ, "KUNCI_ENDPOINTS": cluster.target.address, "SWITCH": "true", "BACK": "true"}
        done = subprocess.run(["bash", "-c", script], env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    answers = re.findall(rf"(.*?){NEXT} (\d+)\n", done.stdout, re.DOTALL)
    for (command, shown), (said, status) in zip(steps, answers, strict=True):
        pattern = ".*".join(re.escape(part) for part in narrow(shown).split("…"))
        assert status == "0" and re.fullmatch(pattern, narrow(said), re.DOTALL), f"`{command}` ends with {status} and says {said!r}"
