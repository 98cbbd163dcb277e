"""A pytest plugin that gives kazoo's tests the server under test, in place of the cluster that they would start."""

import os
import sys
from types import ModuleType, SimpleNamespace


class Cluster(list):
    """Servers that are running already, and stay so."""

    def start(self):
        pass

    def terminate(self):
        pass

    def get_logs(self):
        return []


def pytest_configure():
    # kazoo imports these only to make certificates for its own cluster, and jks needs a C compiler.
    sys.modules.update({name: ModuleType(name) for name in ("OpenSSL", "jks")})
    from kazoo.testing import harness

    server = SimpleNamespace(address=f"{os.environ['FOREIGN_HOST']}:{os.environ['FOREIGN_PORT']}", running=True)
    harness.get_global_cluster = lambda: Cluster([server])
