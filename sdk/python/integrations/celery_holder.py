"""A holder for the table of holders: a Celery prefork worker, which sends itself one task."""

import os
from pathlib import Path
from typing import Any

from celery import Celery
from celery.signals import worker_ready

from commands import Command
from hold import RETRY_AFTER, Holder, attempt
from kunci_client import Client

command = Command(os.environ["HOLD"])
holder = Holder(command)
client = Client(command.endpoints(), **holder.client_options)

app = Celery(broker="filesystem://")
app.conf.broker_transport_options = {"polling_interval": RETRY_AFTER}
# This broker writes messages to the directory `data_out`, and reads them from `data_in`.
if not Path("data_out").exists():
    Path("data_out").mkdir()
    Path("data_in").symlink_to("data_out")


@app.task(bind=True, max_retries=None)
def job(task: Any) -> None:
    if not holder.report_attempt(attempt(command, holder, client)):
        raise task.retry(countdown=RETRY_AFTER)


@worker_ready.connect
def send_job(**_: object) -> None:
    job.delay()
