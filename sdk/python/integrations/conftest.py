"""Keeps the developer's own cluster, database and broker from the tests."""

import os

from support import forget_configuration

forget_configuration()
PREFIXES = ("PG", "MYSQL_", "MARIADB_", "CELERY_", "OTEL_")
for name in [name for name in os.environ if name.startswith(PREFIXES)]:
    del os.environ[name]
