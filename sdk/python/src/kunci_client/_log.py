"""Warnings for the logger `kunci_client`."""

import logging
import sys
from functools import lru_cache

from ._courier import Courier

logger = logging.getLogger("kunci_client")
logger.addHandler(logging.NullHandler())

log_courier = Courier("kunci-log", backlog_max=1_024)


def warn(message: str, *values: object) -> None:
    """Logs a warning without waiting for its handlers. Any thread may call this."""
    log_courier.post(lambda: logger.warning(message, *values))


def alert(message: str, *values: object) -> None:
    """Warns of what no call can raise. Without a handler, it writes to standard error."""

    def tell() -> None:
        logger.warning(message, *values)
        handlers = logger.handlers + logging.root.handlers
        is_unheard = all(isinstance(each, logging.NullHandler) for each in handlers)
        if is_unheard and logger.isEnabledFor(logging.WARNING) and sys.stderr:
            sys.stderr.write(f"kunci: {message % values}\n")

    log_courier.post(tell)


# Alerts once for each message and resource. The cache is bounded, because resources aren't.
alert_once = lru_cache(maxsize=1_024)(alert)
