"""Jobs that a pool's process imports by name."""

from datetime import timedelta

from kunci_client import run_once


@run_once("weekly", every=timedelta(days=7), fail_if_busy=True)
def weekly() -> str:
    return "ran"


@run_once("monthly", at_least=timedelta(days=14))
def monthly() -> str:
    return "ran"
