"""celery_once, which refuses to queue a task twice."""

import pytest
from celery import Celery
from celery_once import AlreadyQueued, QueueOnce
from checks import LONG, URL, Client, Ends, Excludes


def work():
    pass


def task_of(key, seconds):
    app = Celery(broker="memory://", set_as_current=False)
    app.conf.ONCE = {"backend": "celery_once.backends.Redis", "settings": {"url": URL, "default_timeout": seconds}}
    return app.task(work, name=key, base=QueueOnce, shared=False, lazy=False)


def client(task):
    def take():
        try:
            return bool(task.delay().id)
        except AlreadyQueued:
            return False

    # `apply` runs the task as a worker does, which releases the lock.
    return Client(take, lambda: task.apply().get())


class TestTask(Excludes, Ends):
    @pytest.fixture
    def make(self, key):
        return lambda seconds: client(task_of(key, seconds))


def test_a_duplicate_is_told_the_time_left(key):
    task_of(key, LONG).delay()
    with pytest.raises(AlreadyQueued) as refused:
        task_of(key, LONG).delay()
    assert LONG - 5 < refused.value.countdown <= LONG
