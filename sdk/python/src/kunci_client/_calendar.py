"""Finds the expression and the time zone of a job's calendar. Only the server evaluates them."""

import os
import sys
import time
from contextlib import suppress
from datetime import UTC, tzinfo
from pathlib import Path
from typing import Any, Protocol

from ._errors import Invalid
from ._names import check_text, wrong_type

_CRON_BYTES_MAX = 256
_TZ_BYTES_MAX = 64
_ADVICE = 'name the zone, such as tz="Europe/Berlin"'
_ETC = Path("/etc")


class Crontab(Protocol):
    """A `celery.schedules.crontab`."""

    minute: Any
    hour: Any
    day_of_month: Any
    month_of_year: Any
    day_of_week: Any
    app: Any


def expression_of(cron: str | Crontab) -> str:
    if isinstance(cron, str):
        return check_text("cron", " ".join(cron.split()), _CRON_BYTES_MAX)
    if not hasattr(cron, "month_of_year"):
        raise wrong_type("cron", cron, 'a str such as "0 5 * * *", or a crontab of Celery')
    days, weekdays = _field(cron.day_of_month, 31), _field(cron.day_of_week, 7)
    if "*" not in (days, weekdays):
        # Celery requires both days to match. Without the plus sign, one of them is enough.
        weekdays = f"+{weekdays}"
    times = f"{_field(cron.minute, 60)} {_field(cron.hour, 24)}"
    return f"{times} {days} {_field(cron.month_of_year, 12)} {weekdays}"


def _field(values: set[int], count_of_all: int) -> str:
    if len(values) == count_of_all:
        return "*"
    firsts = sorted(value for value in values if value - 1 not in values)
    lasts = sorted(value for value in values if value + 1 not in values)
    ranges = zip(firsts, lasts, strict=True)
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in ranges)


def zone_name(tz: str | tzinfo) -> str:
    # A `ZoneInfo` has a key, and a zone of pytz has `zone`.
    name = "UTC" if tz is UTC else getattr(tz, "key", None) or getattr(tz, "zone", tz)
    if not isinstance(name, str) or not name:
        raise Invalid(f"tz is {tz!r}, which isn't a zone with a name: {_ADVICE}")
    return check_text("tz", name, _TZ_BYTES_MAX)


def default_zone(cron: str | Crontab) -> str:
    """Returns the zone in which the scheduler reads this calendar."""
    if not isinstance(cron, str) and (cron.app.conf.timezone or cron.app.conf.enable_utc):
        return zone_name(cron.app.conf.timezone or UTC)
    variable = os.environ.get("TZ", "/etc/localtime").lstrip(":")
    if variable == "/etc/localtime":
        return _machine_zone()
    return zone_name(variable.rpartition("zoneinfo/")[2] or UTC)


def _machine_zone() -> str:
    if sys.platform == "win32":
        # Windows has its own names for zones, which the server doesn't know.
        is_utc = not (time.timezone or time.daylight)
    else:
        with suppress(OSError):
            _, found, name = str((_ETC / "localtime").readlink()).rpartition("zoneinfo/")
            if found:
                return name
        with suppress(OSError, UnicodeError):
            if name := (_ETC / "timezone").read_text(encoding="ascii").strip():
                return name
        is_utc = not (_ETC / "localtime").exists()
    if not is_utc:
        raise Invalid(f"the name of this machine's time zone can't be found: {_ADVICE}")
    return "UTC"
