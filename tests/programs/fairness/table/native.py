"""The rows of the native protocol, and the leases and sessions that HTTP's rows use too. An answer is a line."""

from collections.abc import Sequence
from dataclasses import replace

from rows import RANGE_NAMES, Filling, Row, Step, longest, names

DEPTH = 4096
# A node closes a connection with 2 MiB of unread responses.
DEPTH_OF_LONG_ANSWERS = 1000
OWNER = longest("owner", 128)
LABELS = f"owner={OWNER} meta={'dnZ2' * 341}"
HELD, SHARED, BUSY = longest("held"), longest("shared"), longest("busy")
SECRET, NEW_SECRET, DOOMED_SECRET = (longest(start, 21) + "A" for start in ("secret", "<unique>", "<filled>"))
GRANT = r"A . (\S+) token=\d+ lease=(\S+)"


def line(lines: str | Sequence[str], expect: str, collect: str = "", answers: int | None = None) -> Step:
    text = lines if isinstance(lines, str) else "\n".join(lines)
    return Step("native", (text[0],), text + "\n", expect, answers=answers, collect=collect)


def collected(call: str, expect: str, collect: str = "") -> Step:
    return Step("native", (call,), "<collected>", expect, answers=None, collect=collect)


def in_session(session: str, secret: str, count: int) -> Step:
    return line([f"A {name} - try session={session} secret={secret}" for name in names("session/<unique>", count)], "A A")


def doomed_session(thousands: int) -> list[Filling]:
    begin = line(f"B {DOOMED_SECRET} 3600 guard={DOOMED_SECRET}", r"B B session=(?P<doomed>\w+)")
    return [Filling([begin], is_used_up=True), Filling([in_session("<doomed>", DOOMED_SECRET, 1000)], thousands, is_used_up=True)]


LEASE = Filling([line(f"A {HELD} 3600 try {LABELS}", r"A A \S+ token=(?P<fence>\d+) lease=(?P<lease>\S+)")])
LEASES = Filling([line([f"A {name} 3600 try {LABELS}" for name in names("leases/<unique>", 1024)], "A A")], RANGE_NAMES // 1024)
FULL_QUEUE = Filling(
    [
        line(f"A {SHARED} 3600 try {LABELS} mode=shared", "A A").pipelined(1024),
        line([f"A {SHARED} 3600 0 {LABELS} #{tag}" for tag in range(1, 1026)], "E A .* code=(over_limit|queue_full)", answers=1),
    ]
)
QUEUES = Filling(
    [
        line([f"A {name} 3600 try {LABELS}" for name in names("queues/", 4000)], "A A"),
        line([*(f"A {name} 3600 0" for name in names("queues/", 4000)), f"Q {HELD}"], "Q Q", answers=1),
    ]
)
SESSION = [
    Filling([line(f"B {SECRET} 3600", r"B B session=(?P<session>\w+)")]),
    Filling([in_session("<session>", SECRET, 1024)], RANGE_NAMES // 1024),
]
BEGIN_MANY = [f"B {secret}A 3600 owner={OWNER}" for secret in names("<unique>", 1024, 21)]
SESSIONS = Filling([line(BEGIN_MANY, "B B")], 16)
GUARDED_SESSIONS = Filling([line([f"{begin} guard={DOOMED_SECRET}" for begin in BEGIN_MANY], "B B")], 16, is_used_up=True)
RELEASE = collected("R", r"R R \S+ at=")
# 64,000 events of one resource. The other caller's events fit into the rest of the history.
HISTORY = [
    Filling([line("A <unique> 1 try", r"A A \S+ token=(?P<oldest>\d+)")], is_used_up=True),
    Filling([line(f"A {BUSY} 60 try owner={OWNER} mode=shared", GRANT, "R {} {}\n").pipelined(1000), RELEASE], 32, is_used_up=True),
]
ACQUIRE = line([f"A {name} 3600 try {LABELS}" for name in names("new/<unique>", 32)], GRANT, "R {} {}\n")
SEVERAL = names("new/<unique>", 16, 250)

ROWS = [
    Row(line([f"A new/<unique>{number} 1 try" for number in range(DEPTH)], "A A"), note="leases that expire", costly=True),
    Row(line(f"A {SHARED} 60 try", "H A .* queue=1024").pipelined(DEPTH_OF_LONG_ANSWERS), note="a full queue", needs=[FULL_QUEUE]),
    Row(ACQUIRE, RELEASE),
    Row(line(f"A {SEVERAL[0]} 3600 try also={','.join(SEVERAL[1:])}", GRANT, "R {} {}\n"), RELEASE, note="16 resources"),
    Row(line(f"A {longest('<filled>')} 60 0 {LABELS}", GRANT, "R {} {}\n"), RELEASE, note="hand-offs"),
    Row(replace(ACQUIRE, collect=f"X {{}} {{}} 1 owner={OWNER}\n"), collected("X", "A X")),
    Row(line(f"N {HELD} <lease>", "N N").pipelined(DEPTH), needs=[LEASE], costly=True),
    Row(line([f"C {SHARED} {request} owner={OWNER}" for request in names("", DEPTH, 128)], "C C"), needs=[FULL_QUEUE]),
    Row(line(f"Q {SHARED}", "Q Q .* queue=1024 .* holders=1024").pipelined(DEPTH_OF_LONG_ANSWERS), needs=[FULL_QUEUE]),
    Row(line("H 1 token=<token>", "W H").pipelined(DEPTH), setup=[line("P", "P P")]),
    Row(line("P", "P P").pipelined(DEPTH)),
    Row(line(f"B {SECRET} 3600", "B B").pipelined(DEPTH), note="repeated", needs=SESSION),
    Row(line(f"B {NEW_SECRET} 3600", r"B B session=(?P<id>\w+)"), line(f"F <id> {NEW_SECRET}", "F F"), needs=[SESSIONS]),
    Row(line(f"K <session> {SECRET}", "K K").pipelined(DEPTH), needs=SESSION),
    Row(line(f"I <session> {SECRET}", "I I .*more=true").pipelined(DEPTH_OF_LONG_ANSWERS), needs=SESSION),
    Row(line(f"F <doomed> {DOOMED_SECRET}", "F F"), note="100,000 leases", needs=doomed_session(100), costly=True),
    Row(line(f"G {DOOMED_SECRET}", "G G"), note="16,384 sessions", needs=[GUARDED_SESSIONS]),
]
