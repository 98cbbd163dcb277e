"""The rows of the ZooKeeper protocol. An answer is `event`, or its error code and the first number of its body."""

from collections.abc import Iterable

from rows import KIB, RANGE_NAMES, VALUE, Data, Filling, Row, Step, longest, names

DEPTH = 256
OPERATIONS = {
    "CLOSE_SESSION": -11, "CREATE": 1, "DELETE": 2, "EXISTS": 3, "GET_DATA": 4, "SET_DATA": 5, "GET_ACL": 6, "SET_ACL": 7,
    "GET_CHILDREN": 8, "SYNC": 9, "PING": 11, "GET_CHILDREN2": 12, "CHECK": 13, "MULTI": 14, "CREATE2": 15, "RECONFIG": 16,
    "CHECK_WATCHES": 17, "REMOVE_WATCHES": 18, "CREATE_CONTAINER": 19, "CREATE_TTL": 21, "AUTH": 100, "SET_WATCHES": 101,
    "SASL": 102, "SET_WATCHES2": 105, "ADD_WATCH": 106,
}
PERSISTENT, EPHEMERAL, SEQUENTIAL, CONTAINER = 0, 1, 2, 4
ANY_VERSION, ALL_PERMISSIONS, ANY_WATCH, RECURSIVE = -1, 31, 3, 1
OPEN: Data = [1, ALL_PERMISSIONS, "world", "anyone"]
LONGEST_ACL: Data = [16, ALL_PERMISSIONS, "world", "anyone", [[1, "digest", f"{user}:{'A' * 27}="] for user in names("", 15, 480)]]


def ask(operation: str, *fields: Data, expect: str = "0 ", size: int = 0) -> Step:
    return Step("zookeeper", (operation,), [1, OPERATIONS[operation], fields], expect, size)


def create(path: str, mode: int = PERSISTENT) -> Step:
    return ask("CREATE", path, "", OPEN, mode)


def multi(operation: str, each: Iterable[Data]) -> Step:
    number = OPERATIONS[operation]
    return ask("MULTI", [[number, False, -1, fields] for fields in each], -1, True, -1, expect=f"0 {number}$")


def children(parent: str, count: int) -> list[Filling]:
    some = multi("CREATE", [[longest(f"{parent}/", 247), "", OPEN, SEQUENTIAL]] * 256)
    return [Filling([create(parent)]), Filling([some], count // 256)]


def word(text: str, expect: str) -> Step:
    return Step("word", (text,), text, expect)


FULL, NEW = longest("/full", 257), longest("/tree/<unique>", 257)
TREE = [Filling([create("/tree"), ask("CREATE", FULL, VALUE, LONGEST_ACL, PERSISTENT)])]
MOST, MORE = children("/most", RANGE_NAMES), children("/more", 2 * RANGE_NAMES)
BATCH = names("/tree/<filled><own>", 256, 257)
EPHEMERALS = multi("CREATE", [[longest("/tree/", 247), "", OPEN, EPHEMERAL | SEQUENTIAL]] * 256)
WATCH = ask("ADD_WATCH", FULL, RECURSIVE)
# A node takes 65,536 watches, and has a third of the connections.
WATCHED: Data = [900, names("/absent/", 900, 257)]
PING = ask("PING")
UNSERVED_WORDS = "conf cons crst dirs dump gtmk hash srst stmk wchc wchp wchs"

ROWS = [
    *(
        Row(ask(operation, NEW, VALUE, LONGEST_ACL, mode), ask("DELETE", NEW, ANY_VERSION), needs=TREE)
        for operation, mode in (("CREATE", EPHEMERAL), ("CREATE2", PERSISTENT), ("CREATE_CONTAINER", CONTAINER))
    ),
    Row(ask("EXISTS", FULL, False).pipelined(DEPTH), needs=TREE),
    Row(ask("GET_DATA", FULL, False, expect="0 16384").pipelined(DEPTH), needs=TREE),
    Row(ask("GET_ACL", FULL, expect="0 16").pipelined(DEPTH), needs=TREE),
    Row(ask("SET_DATA", FULL, VALUE, ANY_VERSION).pipelined(16), needs=TREE),
    Row(ask("CHECK", FULL, ANY_VERSION).pipelined(DEPTH), needs=TREE),
    Row(ask("SYNC", FULL).pipelined(DEPTH), needs=TREE),
    Row(ask("GET_CHILDREN", "/most", False, expect="0 16384"), needs=MOST, costly=True),
    Row(ask("GET_CHILDREN", "/more", False, expect="0 32768"), note="32,768 children", needs=MORE, costly=True),
    Row(ask("GET_CHILDREN2", "/most", False, expect="0 16384").pipelined(16), needs=MOST),
    Row(
        multi("CREATE", ([path, KIB[:700], OPEN, EPHEMERAL] for path in BATCH)),
        multi("DELETE", ([path, ANY_VERSION] for path in BATCH)),
        needs=TREE,
        costly=True,
    ),
    Row(EPHEMERALS.pipelined(4), ask("CLOSE_SESSION"), note="1,024 ephemeral znodes", needs=TREE),
    Row(PING.pipelined(16_384)),
    Row(ask("AUTH", 0, "digest", "user:<token>").pipelined(DEPTH), setup=[PING]),
    Row(WATCH, ask("REMOVE_WATCHES", FULL, ANY_WATCH), needs=TREE),
    Row(ask("CHECK_WATCHES", FULL, ANY_WATCH).pipelined(DEPTH), setup=[WATCH], needs=TREE),
    Row(
        WATCH.notifications("event"),
        note="watches that fire",
        setup=[WATCH],
        beside=[multi("SET_DATA", [[FULL, "", ANY_VERSION]] * 256)],
        needs=TREE,
        costly=True,
    ),
    Row(ask("SET_WATCHES", bytes(8), 0, WATCHED, 0), setup=[PING]),
    Row(ask("SET_WATCHES2", bytes(8), 0, 0, 0, 0, WATCHED), setup=[PING]),
    *(Row(ask(operation, FULL, KIB * 255, expect="-6 "), note="refused") for operation in ("SET_ACL", "RECONFIG", "CREATE_TTL")),
    Row(ask("SASL", KIB * 255, expect="-115 "), note="refused"),
    Row(word("ruok", "imok")),
    Row(word("isro", "rw")),
    Row(word("envi", "Environment")),
    *(Row(word(text, ".*(leader|follower)"), needs=MOST) for text in ("srvr", "stat", "mntr")),
    Row(*(word(text, f"{text} is not executed") for text in UNSERVED_WORDS.split()), note="refused"),
]
