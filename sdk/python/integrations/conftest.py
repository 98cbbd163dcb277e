"""Keeps the developer's own cluster, database and broker from the tests."""

import os

from support import forget_configuration

forget_configuration()
for name in [name for name in os.environ if name.startswith(("PG", "CELERY_", "OTEL_"))]:
    del os.environ[name]
