"""The code that the library selects on macOS."""

import sys
import time

import pytest

from kunci_client._clock import system_clock
from kunci_client._own_time import own_time


def test_leases_count_on_the_clock_that_no_daemon_slows(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(sys, "platform", "darwin")
        patch.setattr(own_time, "clock_gettime_ns", {time.CLOCK_MONOTONIC_RAW: 7}.get)
        clock = system_clock.__wrapped__()
    assert clock() == 7
