"""A Celery task that succeeds once each night, however often it is sent or delivered.

Set `CELERY_BROKER_URL` and `KUNCI_ENDPOINTS`, and run `celery --app celery_tasks worker --beat` on
each machine. One copy of the task runs the job. The others are retried until it is done, and one of
them takes over if that run fails or dies.
"""

from celery import Celery
from celery.schedules import crontab

from kunci_client import (
    AttemptsUsed,
    Busy,
    LeaseEnded,
    LockInDoubt,
    Unavailable,
    Unreachable,
    current_lock,
    run_once,
)

app = Celery()
app.conf.timezone = "Europe/Berlin"

# Beat and kunci share this calendar. Both read it in the app's zone, whatever the machine's is.
NIGHTLY = crontab(hour=3, minute=0, app=app)
app.conf.beat_schedule = {"nightly": {"task": "report", "schedule": NIGHTLY}}


@app.task(
    name="report",
    # When a worker dies, the task is delivered again, and is `Busy` until the lease has expired.
    acks_late=True,
    reject_on_worker_lost=True,
    autoretry_for=(Busy, LeaseEnded, LockInDoubt, Unavailable, Unreachable),
    dont_autoretry_for=(AttemptsUsed,),
    # The retries end within 12 hours, so that none piles up or takes the next night's run.
    max_retries=720,
    retry_backoff=True,
    retry_backoff_max=60,
)
# With `fail_if_busy`, a copy stands by as a retry, and leaves the pool to other tasks. It is also
# `Busy` during the pause after a failed run.
@run_once("nightly-report", cron=NIGHTLY, fail_if_busy=True)
def report(topic: str = "sales") -> str:
    """Writes the report. If it is done already, the task succeeds with the result `None`."""
    lock = current_lock()
    return f"reported {topic} under token {lock.token} for {lock.scheduled_at}"
