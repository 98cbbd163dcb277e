"""The table: every call of every protocol, at its limits."""

from table import etcd, http, native, redis, zookeeper

ROWS = [*redis.ROWS, *zookeeper.ROWS, *etcd.ROWS, *native.ROWS, *http.ROWS]
