"""Runs the scenarios of tests/vectors/renewer.txt."""

import pytest

from kunci_client import Invalid, Loss, State
from kunci_client._clock import MS
from kunci_client._renewer import Failure, Renewer, Term
from kunci_client._state import Facts
from kunci_client._timing import Timing, timing_of
from support import VECTORS


class Step:
    def __init__(self, line: str) -> None:
        self.line = line
        self.words = [word for word in line.split() if "=" not in word]
        self.named = dict(word.split("=") for word in line.split() if "=" in word)

    def time(self, name: str, default: int | None = None) -> int:
        return int(self.named[name]) * MS if default is None or name in self.named else default

    def timing(self) -> Timing:
        every = self.time("renew_every") if "renew_every" in self.named else None
        return timing_of(self.time("ttl"), every)

    def leases(self) -> list[int]:
        ranges = [part.split("-") for part in self.words[2].split(",") if part != "none"]
        return [key for ends in ranges for key in range(int(ends[0]), int(ends[-1]) + 1)]


def read_file() -> tuple[list[Step], dict[str, list[Step]]]:
    timings: list[Step] = []
    plays: dict[str, list[Step]] = {}
    for line in (VECTORS / "renewer.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith("timing "):
            timings.append(Step(line))
        elif line.startswith("play "):
            steps = plays[line.removeprefix("play ")] = []
        elif line and not line.startswith("#"):
            steps.append(Step(line))
    assert timings
    assert plays
    return timings, plays


TIMINGS, PLAYS = read_file()


@pytest.mark.parametrize("step", TIMINGS, ids=lambda step: step.line)
def test_the_times_follow_from_the_options(step: Step) -> None:
    if "refused" in step.words:
        with pytest.raises(Invalid):
            step.timing()
        return
    for name in step.named:
        found = getattr(step.timing(), "renew_every" if name == "every" else name)
        assert abs(found - step.time(name)) <= MS, name


@pytest.mark.parametrize("name", PLAYS)
def test_the_renewer_follows_the_play(name: str) -> None:
    play = Play()
    for step in PLAYS[name]:
        print(step.line)
        play.do(step)


def test_leases_that_come_and_go_leave_nothing_beside_one_that_stays() -> None:
    renewer, timing = Renewer(), timing_of(30_000 * MS)
    renewer.keep(0, timing, Term(0, timing.ttl), 0)
    for key in range(1, 10_000):
        renewer.keep(key, timing, Term(key, timing.ttl), 0)
        renewer.forget(key)
    for timetable in (renewer._renewals, renewer._turns):
        assert [len(slot) for slot in timetable._slots.values()] == [1]
    assert renewer.due(timing.renew_every).renew == [0]
    assert renewer.wake_at() == timing.doubt_after


def test_leases_that_share_a_term_keep_their_own_margins() -> None:
    renewer, term = Renewer(), Term(0, 1_000 * MS)
    timings = [timing_of(ttl * MS) for ttl in (1_000, 30_000)]
    facts = [renewer.keep(key, timing, term, 0) for key, timing in enumerate(timings)]
    assert [each.deadline for each in facts] == [970 * MS, 680 * MS]


class Play:
    def __init__(self) -> None:
        self.renewer = Renewer()
        self.now = 0
        self.facts: dict[int, Facts] = {}
        self.pushed: dict[int, State] = {}

    def do(self, step: Step) -> None:
        time, verb = int(step.words[0]) * MS, step.words[1]
        if time > self.now and verb != "resume":
            while (at := self.renewer.wake_at()) is not None and at < time:
                self.now = max(self.now, at)
                assert self.wake() == []
        self.now, at = time, self.renewer.wake_at()
        match verb:
            case "resume":
                pass
            case "sends":
                assert not step.leases() or (at is not None and at <= time)
                assert self.wake() == step.leases()
            case "wakes":
                assert at == (None if step.named["at"] == "never" else step.time("at"))
            case "close":
                # This library stops renewing held locks in one place only: in a forked child.
                for key in self.facts:
                    self.report(key, self.renewer.ended(key, Loss.FORKED))
            case _:
                for key in step.leases():
                    self.do_for(key, step)

    def do_for(self, key: int, step: Step) -> None:
        tell = self.renewer.told_late if "late" in step.words else self.renewer.told
        is_final = "final" in step.words
        match step.words[1]:
            case "keep":
                timing, jitter = step.timing(), int(step.named.get("jitter", 0))
                sent_at, remaining = step.time("sent", self.now), step.time("remaining", timing.ttl)
                term = Term(sent_at, remaining, is_final)
                self.facts[key] = self.renewer.keep(key, timing, term, jitter)
                self.pushed[key] = State.HELD
            case "renewed":
                term = Term(step.time("sent"), step.time("remaining"), is_final)
                self.report(key, tell(key, term, self.now))
            case "unanswered" | "refused" as verb:
                failure = Failure(int(step.named["connections"]), is_refusal=verb == "refused")
                self.report(key, tell(key, failure, self.now))
            case "ended" if "unasked" in step.words:
                self.report(key, self.renewer.ended(key, Loss(step.named["how"])))
            case "ended":
                self.report(key, tell(key, Loss(step.named["how"]), self.now))
            case "forget":
                self.renewer.forget(key)
            case "is":
                assert {name: self.seen(key)[name] for name in step.named} == step.named
            case _:
                pytest.fail("unknown step")

    def wake(self) -> list[int]:
        due = self.renewer.due(self.now)
        for key, facts in due.changed:
            self.report(key, facts)
        return due.renew

    def report(self, key: int, facts: Facts | None) -> None:
        if facts:
            self.facts[key], self.pushed[key] = facts, facts.state_at(self.now)

    def seen(self, key: int) -> dict[str, str]:
        facts = self.facts[key]
        loss = facts.loss_at(self.now)
        return {
            "state": facts.state_at(self.now),
            "remaining": str(facts.remaining_at(self.now) / MS).removesuffix(".0"),
            "final": str(facts.is_final).lower(),
            "loss": "closed" if loss is Loss.FORKED else loss or "none",
            "pushed": self.pushed[key],
        }
