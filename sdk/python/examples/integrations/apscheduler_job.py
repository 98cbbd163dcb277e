"""An async job of APScheduler 3 that succeeds once an hour, on one of the replicas.

Set `KUNCI_ENDPOINTS`, and run `python apscheduler_job.py` on each machine. The replicas' timers may
begin at any moment. A replica that finds the job running stands by, and takes over if it fails.
"""

import asyncio
import logging
from datetime import UTC, datetime, timedelta

from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.triggers.interval import IntervalTrigger

from kunci_client import current_lock, run_once

PERIOD = timedelta(hours=1)


@run_once("hourly-report", every=PERIOD)
async def report() -> None:
    """Writes the report. The loss of the lock cancels it, and so does the scheduler's shutdown."""
    logging.info("reported under token %d", current_lock().token)


async def main() -> None:
    """Runs the scheduler until the process is stopped."""
    scheduler = AsyncIOScheduler()
    timer = IntervalTrigger(seconds=PERIOD.total_seconds())
    # By default, APScheduler drops a start that is more than a second late.
    scheduler.add_job(report, timer, next_run_time=datetime.now(UTC), misfire_grace_time=None)
    scheduler.start()
    await asyncio.Event().wait()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main())
