"""Warnings for the logger `kunci_client`."""

import logging

from ._courier import Courier

logger = logging.getLogger("kunci_client")
logger.addHandler(logging.NullHandler())

_courier = Courier("kunci-log", backlog_max=1_024)


def warn(message: str, *values: object) -> None:
    """Logs a warning without waiting for its handlers. Any thread may call this."""
    _courier.post(lambda: logger.warning(message, *values))
