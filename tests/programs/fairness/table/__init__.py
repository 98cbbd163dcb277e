"""The table: every call of every protocol, at its limits."""

from rows import Row

from table import etcd, http, native, redis, zookeeper

ROWS = [*redis.ROWS, *zookeeper.ROWS, *etcd.ROWS, *native.ROWS, *http.ROWS]


def named(name: str) -> Row:
    for row in ROWS:
        if row.name == name:
            return row
    raise SystemExit(f"fairness: --check needs the row `{name}`, which the table lacks: use the row's new name there too")


# What `--check` runs, the most dangerous first. Each is a request for long work.
DANGEROUS = [
    named("redis DBSIZE"),
    named("redis SCAN"),
    named("zookeeper GET_CHILDREN"),
    named("redis EVAL: the whole budget in a loop"),
    named("redis EVAL: the whole budget in redis.sha1hex"),
]
