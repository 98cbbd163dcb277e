"""A program for gevent or eventlet. Its arguments are that name, and when to patch."""

import importlib
import io
import logging
import os
import sys
import time
from collections.abc import Callable
from typing import Any

KIND, ORDER = sys.argv[1:3]
sleep_without_yielding = time.sleep
if ORDER == "after_import":
    importlib.import_module("kunci_client")
green: Any = importlib.import_module(KIND)
if KIND == "gevent":
    importlib.import_module("gevent.monkey").patch_all()
else:
    green.monkey_patch()

import threading  # noqa: E402

from kunci_client import Client, Hooks, Loss  # noqa: E402

ENDPOINT = os.environ["KUNCI_ENDPOINTS"].replace("127.0.0.1", "localhost")


def until(condition: Callable[[], object]) -> None:
    while not condition():
        time.sleep(0.01)


def django_answers_queries_during_and_after_a_lock(client: Client) -> None:
    database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    importlib.import_module("django.conf").settings.configure(DATABASES={"default": database})
    connection = importlib.import_module("django.db").connection
    with client.lock("django"):
        assert connection.cursor().execute("SELECT 1").fetchone() == (1,)
    assert connection.cursor().execute("SELECT 2").fetchone() == (2,)


def a_waiting_greenlet_blocks_no_other(client: Client) -> None:
    turns = []

    def take_turn() -> None:
        with client.lock("turns"):
            turns.append("waiter")

    with client.lock("turns"):
        for _ in range(3):
            green.spawn(take_turn)
        until(lambda: client.status("turns").queue_length == 3)
        turns.append("holder")
    until(lambda: len(turns) == 4 and client.status("turns").holder is None)
    assert turns[0] == "holder"


def renewals_go_on_while_no_greenlet_yields(client: Client) -> None:
    with client.lock("renewed", ttl=60, renew_every=0.02) as lock:
        before = 0.0
        # Only a renewal adds to the remaining time.
        while before == 0 or lock.remaining <= before:
            before = lock.remaining
            sleep_without_yielding(0.005)


def a_callback_wakes_a_greenlet_and_may_use_the_client(client: Client) -> None:
    told, log = threading.Event(), io.StringIO()
    logging.getLogger("kunci_client").addHandler(logging.StreamHandler(log))

    def on_lost(_: Loss) -> None:
        client.status("lost")
        told.set()

    now, hooked = [0], threading.Event()
    hooks = Hooks(on_loss=lambda *_: hooked.set())
    with Client(ENDPOINT, clock=lambda: now[0], hooks=hooks) as other:
        lock = other.acquire("lost", ttl=60, renew_every=0.02)
        lock.on_lost(on_lost)
        now[0] += 3_600 * 10**9
        assert lock.lost.wait()
        told.wait()
        hooked.wait()
        until(log.getvalue)


def a_forked_child_takes_its_own_locks(client: Client) -> None:
    with client.lock("parent") as lock:
        if (child := os.fork()) == 0:
            if KIND == "eventlet":
                # The two processes would share one epoll object. Gunicorn does this too.
                green.hubs.use_hub()
            client.acquire("child").release()
            os._exit(0 if lock.loss is Loss.FORKED else 1)
        assert os.waitpid(child, 0)[1] == 0
        assert client.try_acquire("parent") is None


with Client(ENDPOINT) as shared:
    django_answers_queries_during_and_after_a_lock(shared)
    a_waiting_greenlet_blocks_no_other(shared)
    renewals_go_on_while_no_greenlet_yields(shared)
    a_callback_wakes_a_greenlet_and_may_use_the_client(shared)
    a_forked_child_takes_its_own_locks(shared)
with Client(sys.argv[3], ca=sys.argv[4], access_token_file=sys.argv[5]) as secure:
    with secure.watch(KIND) as watch, secure.lock(f"{KIND}/{ORDER}"):
        assert next(watch).kind == "granted"
        assert list(secure.list(KIND).locks) == [f"{KIND}/{ORDER}"]
    until(lambda: not secure._core._feeds)
