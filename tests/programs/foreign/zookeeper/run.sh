#!/usr/bin/env bash
# Runs unchanged ZooKeeper lock clients against HOST:PORT; --help says more.
exec python3 "$(dirname "${BASH_SOURCE[0]}")/../harness" zookeeper "$@"
