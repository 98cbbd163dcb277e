"""A Django management command that runs on one of the machines whose cron starts it.

Save it as `management/commands/report.py` in an app, set `KUNCI_ENDPOINTS`, and run
`python manage.py report` once a day. The other machines stand by, and take over if the run fails.
"""

from datetime import timedelta

from django.core.management.base import BaseCommand

from kunci_client import current_lock, run_once


class Command(BaseCommand):
    """The nightly report."""

    @run_once("nightly-report", every=timedelta(days=1))
    def handle(self, *args: object, **options: object) -> None:
        """Writes the report. The command exits with 0 only if some machine has done the job."""
        self.stdout.write(f"reported under token {current_lock().token}")
