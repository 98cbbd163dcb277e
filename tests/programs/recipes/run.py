"""Runs the recipes of docs/how-to with the programs that they are for. `cargo xtask recipes` puts those on the PATH."""

import contextlib
import signal
import sys
import unittest

from daylight_saving import DaylightSaving  # noqa: F401
from jobs import Jobs, Sidecars  # noqa: F401
from migrations import Migrations  # noqa: F401
from pipelines import Pipelines, StoppedPipelines  # noqa: F401
from support import Case, Cluster, block
from terraform import OpenTofu, StoppedOpenTofu, StoppedTerraform, Terraform  # noqa: F401
from tools import Tools  # noqa: F401

# So that a time limit ends the nodes too.
signal.signal(signal.SIGTERM, signal.default_int_handler)
with contextlib.ExitStack() as stack:
    Case.cluster = Cluster(stack)
    for page in ("terraform.md", "ci.md"):
        Case.cluster.admin(block(page, "kunci access role put"))
    passed = unittest.main(exit=False, verbosity=2).result.wasSuccessful()
sys.exit(0 if passed else 1)
