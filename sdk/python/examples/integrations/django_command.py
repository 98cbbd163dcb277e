"""A Django management command that runs on one of the machines whose cron starts it.

Save it as `management/commands/report.py` in an app, set `KUNCI_ENDPOINTS`, and give each machine
the crontab line `0 3 * * * python manage.py report`. One machine runs it. The others stand by, and
take over if the run fails.
"""

from django.core.management.base import BaseCommand

from kunci_client import current_lock, run_once


class Command(BaseCommand):
    """The nightly report."""

    # `tz` is the zone of the machines' cron. The default would be Django's `TIME_ZONE`, which
    # Django makes the zone of its process, and which cron doesn't know.
    @run_once("nightly-report", cron="0 3 * * *", tz="UTC")
    def handle(self, *args: object, **options: object) -> None:
        """Writes the report. The command exits with 0 only if some machine has done the job."""
        lock = current_lock()
        self.stdout.write(f"reported under token {lock.token} for {lock.scheduled_at}")
