"""celery-singleton, which queues a task only while no equal one is queued or running."""

import pytest
from celery import Celery
from celery_singleton import DuplicateTaskError, Singleton, clear_locks
from checks import LONG, URL, Client, Ends, Excludes


def work():
    pass


def task_of(key, seconds):
    app = Celery(broker="memory://", set_as_current=False)
    app.conf.update(singleton_backend_url=URL, singleton_key_prefix=f"{key}:")
    return app.task(work, name="work", base=Singleton, lock_expiry=seconds, raise_on_duplicate=True, shared=False, lazy=False)


def client(task):
    def take():
        try:
            return bool(task.delay().id)
        except DuplicateTaskError:
            return False

    # `apply` runs the task as a worker does, which releases the lock.
    return Client(take, lambda: task.apply().get())


class TestTask(Excludes, Ends):
    @pytest.fixture
    def make(self, key):
        return lambda seconds: client(task_of(key, seconds))


def test_a_duplicate_is_told_the_queued_task(key):
    queued = task_of(key, LONG).delay()
    with pytest.raises(DuplicateTaskError) as refused:
        task_of(key, LONG).delay()
    assert refused.value.task_id == queued.id


def test_all_locks_are_cleared(key):
    task = task_of(key, None)
    assert client(task).take()
    assert not client(task).take()
    clear_locks(task.app)
    assert client(task).take()
    clear_locks(task.app)
