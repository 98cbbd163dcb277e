"""A Celery task that runs once, however often it is sent or delivered.

Set `CELERY_BROKER_URL` and `KUNCI_ENDPOINTS`, and run `celery --app celery_tasks worker --beat` on
each machine.
"""

from celery import Celery
from celery.schedules import crontab

from kunci_client import current_lock, run_once

app = Celery()
app.conf.beat_schedule = {"nightly": {"task": "report", "schedule": crontab(hour=3, minute=0)}}


@app.task(name="report")
@run_once("nightly-report", at_least=600)
def report(topic: str = "sales") -> str:
    """Writes the report. A task that is skipped succeeds with the result `None`."""
    return f"reported {topic} under token {current_lock().token}"
