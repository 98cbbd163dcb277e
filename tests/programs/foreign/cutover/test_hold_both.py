"""Three programs are deployed one at a time. Those that hold both locks run the lines of docs/moving.md."""

import shlex
from contextlib import ExitStack
from pathlib import Path

import pytest
from importing import KUNCI, LOGS, PROGRAM, SERVERS, of_page, run
from kunci_client import Client
from redis import Redis
from turns import WORK, Turns
from work import work

WAYS = ["exec", "library", "redis-py"]


def deploy(stack: ExitStack, turns: Turns, way: str, versions: list[str]) -> None:
    old = stack.enter_context(SERVERS["etcd" if way == "exec" else "redis"](LOGS)).target
    running = dict.fromkeys(turns.files, "old")
    clients = {"old": Redis(old.host, old.port), "new": Redis(KUNCI.host, KUNCI.port), "client": stack.enter_context(Client(KUNCI.address))}

    def taken(file: str, both: list[str]) -> list[str]:
        return {"old": both[:1], "both": both, "new": both[1:]}[running[file]]

    def in_shell(file: str) -> None:
        both = of_page(r"\n(etcdctl [^\n]*) -- ./job.sh").replace("old:2379", old.address).replace("kunci", shlex.quote(PROGRAM))
        run(*shlex.split(" -- ".join(taken(file, both.split(" -- ")))), "--", *WORK, file)

    def in_python(file: str) -> None:
        both = of_page(rf"with (old[^\n]*, {'client' if way == 'library' else 'new'}[^\n]*\)):").replace("), ", ")\n").split("\n")
        exec(f"with {', '.join(taken(file, both))}: job()", {**clients, "job": lambda: work(file)})

    turns.start(stack, in_shell if way == "exec" else in_python)
    for version in versions:
        for file in turns.files:
            running[file] = version
            turns.wait_for(2, file)
            turns.wait_for(3)


@pytest.mark.parametrize("way", WAYS)
def test_two_deploys_and_the_way_back_have_one_holder(stack: ExitStack, tmp_path: Path, way: str) -> None:
    turns = Turns(tmp_path / "report", 3)
    deploy(stack, turns, way, ["both", "new", "both", "old"])
    turns.judge()
    assert not turns.errors()
    print(f"measured {len(turns.lines('started'))} turns, and a pause of {turns.longest_pause():.1f} s")


@pytest.mark.parametrize("way", WAYS)
def test_one_deploy_has_two_holders(stack: ExitStack, tmp_path: Path, way: str) -> None:
    turns = Turns(tmp_path / "report", 3)
    deploy(stack, turns, way, ["new"])
    assert "Alone is broken" in turns.judge(code=1)
