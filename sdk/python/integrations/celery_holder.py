"""A holder for the table of holders: a Celery prefork worker, which sends itself one task."""

import os
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Any
from uuid import uuid4

from celery import Celery
from celery.signals import worker_ready
from kombu.transport import filesystem
from kombu.utils.json import dumps

from commands import Command
from hold import RETRY_AFTER, Holder, attempt
from kunci_client import Client

# kombu reads from this directory by default.
MESSAGES = Path("data_in")

command = Command(os.environ["HOLD"])
holder = Holder(command)
# As in the example, the task stands by as a retry.
holder.options |= {"wait": None, "fail_if_busy": True}
client = Client(command.endpoints(), **holder.client_options)


class Channel(filesystem.Channel):
    """Names a message once it is whole. With kombu's channel, a worker can read an empty file."""

    def _put(self, queue: str, payload: object, **_: object) -> None:
        with NamedTemporaryFile("w", dir=".", delete=False) as file:
            file.write(dumps(payload))
        Path(file.name).rename(MESSAGES / f"{uuid4()}.{queue}.msg")


class Transport(filesystem.Transport):
    """A broker that keeps its messages in the directory `MESSAGES`."""

    Channel = Channel


MESSAGES.mkdir(exist_ok=True)
app = Celery(broker="filesystem://")
app.conf.broker_transport = f"{__name__}:Transport"
app.conf.broker_transport_options = {"polling_interval": RETRY_AFTER}


@app.task(bind=True, max_retries=None)
def job(task: Any) -> None:
    if not holder.report_attempt(attempt(command, holder, client)):
        raise task.retry(countdown=RETRY_AFTER)


@worker_ready.connect
def send_job(**_: object) -> None:
    job.delay()
