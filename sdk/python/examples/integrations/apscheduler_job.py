"""An async job of APScheduler 3 that succeeds once an hour, on one of the replicas.

Set `KUNCI_ENDPOINTS`, and run `python apscheduler_job.py` on each machine. A replica that finds
the job running stands by, and takes over if it fails.
"""

import asyncio
import logging
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

from apscheduler.schedulers.asyncio import AsyncIOScheduler
from apscheduler.triggers.cron import CronTrigger

from kunci_client import current_lock, run_once

# Write weekdays as names, because APScheduler 3 counts them from Monday and cron from Sunday. It
# also requires both day fields to match, which kunci writes as `0 5 1-7 * +MON`.
CRON = "0 * * * *"
ZONE = ZoneInfo("Europe/Berlin")


@run_once("hourly-report", cron=CRON, tz=ZONE)
async def report() -> None:
    """Writes the report. The loss of the lock cancels it, and so does the scheduler's shutdown."""
    lock = current_lock()
    logging.info("reported under token %d for %s", lock.token, lock.scheduled_at)


async def main() -> None:
    """Runs the scheduler until the process is stopped."""
    scheduler = AsyncIOScheduler()
    trigger = CronTrigger.from_crontab(CRON, timezone=ZONE)
    # The first start catches up on this hour's run, and is skipped if that is done.
    # By default, APScheduler drops a start that is more than a second late.
    scheduler.add_job(report, trigger, next_run_time=datetime.now(UTC), misfire_grace_time=None)
    scheduler.start()
    await asyncio.Event().wait()


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    asyncio.run(main())
