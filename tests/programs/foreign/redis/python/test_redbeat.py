"""Two `celery beat` with celery-redbeat: only the one that holds the lock sends tasks."""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest
from checks import HELD, URL, until
from redis import Redis


class Beat:
    def __init__(self, prefix, log):
        self.log = log
        argv = [sys.executable, "-m", "celery", "--app", "redbeat_app", "beat", "--loglevel", "debug"]
        env = {**os.environ, "BEAT_URL": URL, "BEAT_PREFIX": prefix}
        with log.open("wb") as file:
            self.process = subprocess.Popen(argv, cwd=Path(__file__).parent, env=env, stdout=file, stderr=file)

    def count(self, words="a tick was sent"):
        assert self.process.poll() is None, self.log.read_text()[-1500:]
        return self.log.read_text().count(words)


@pytest.fixture
def start(key, tmp_path):
    beats = []

    def start():
        beats.append(Beat(f"{key}:", tmp_path / f"beat-{len(beats)}.log"))
        return beats[-1]

    yield start
    for beat in beats:
        beat.process.kill()
        beat.process.wait()


def test_the_second_scheduler_takes_over_only_when_the_first_is_killed(start):
    first = start()
    until("the first one's task", first.count, 30)
    second = start()
    until("the second one's wait for the lock", lambda: second.count("Acquiring lock"), 30)
    before = first.count()
    time.sleep(HELD)
    assert first.count() >= before + 3
    assert second.count() == 0
    first.process.kill()
    until("the second one's tasks", lambda: second.count() >= 2, 10)


def test_a_scheduler_that_is_stopped_releases_the_lock(start, key):
    beat, plain = start(), Redis.from_url(URL)
    until("its task", beat.count, 30)
    assert 0 < plain.pttl(f"{key}::lock") <= 3000
    beat.process.terminate()
    assert beat.process.wait(10) == 0
    assert not plain.exists(f"{key}::lock")
