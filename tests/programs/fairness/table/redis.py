"""The rows of the Redis protocol. An answer is `:NUMBER`, `$LENGTH TEXT`, `*LENGTH FIRST-ITEMS`, `nil` or `-ERROR`."""

from collections.abc import Sequence
from dataclasses import replace
from hashlib import sha1

from rows import KIB, LANES, RANGE_NAMES, VALUE, Filling, Row, Step, longest, names

# A node decides this many commands of a pipeline together.
BATCH = 40
OK, NUMBER, WHOLE = r"\$2 OK", r":\d+$", r"\$16384 "
TOO_MANY = "-ERR kunci: .*16384"
OVER_BUDGET = "-ERR kunci: the script takes more than"
# At each byte of a name, it fails only after half a name.
GLOB = "*" + "a" * 127 + "!"


def command(text: str, expect: str, *more: str, answers: int = 1) -> Step:
    """The words of `text`, and then `more`."""
    return Step("redis", (text.split()[0],), [[*text.split(), *more]], expect, answers=answers)


def atomic(expect: str, *texts: str) -> Step:
    """A transaction whose first result is expected. A second command undoes the first, so that the state stays full."""
    commands = [text.split() for text in texts]
    calls = tuple(words[0] for words in commands)
    request = [["MULTI"], *commands, ["EXEC"]]
    return Step("redis", calls, request, rf"\*{len(texts)} {expect}", answers=len(request), also=rf"{OK}|\$6 QUEUED")


def repeated(text: str, expect: str, *needs: Filling, note: str = "", costly: bool = False) -> Row:
    """A pipeline of one command, of up to 256 KiB or 8,192 words."""
    depth = min(BATCH if needs else 1024, (256 << 10) // len(text), 8192 // (text.count(" ") + 1))
    return Row(command(text, expect).pipelined(max(1, depth)), needs=needs, note=note, costly=costly)


def undone(text: str, undo: str, expect: str, filling: Filling) -> Row:
    return Row(atomic(expect, text, undo), needs=[filling])


def each(template: str, items: Sequence[str]) -> str:
    return " ".join(map(template.format, items))


def in_lanes(*texts: str) -> Filling:
    return Filling([command(text, "[^-]") for text in texts], LANES, connections=LANES)


def database(number: int, value: str) -> Filling:
    keys = names("<unique>", 256, 252)
    return Filling([command(f"SELECT {number}", OK), command(f"MSET {each('{} ' + value, keys)}", OK)], RANGE_NAMES // 256)


def endless(note: str, body: str, *arguments: str, needs: Sequence[Filling] = (), costly: bool = False) -> Row:
    step = command("EVAL", OVER_BUDGET, f"local a, b = ARGV[1], ARGV[2] while true do {body} end", "0", *arguments)
    return Row(step, note=f"the whole budget in {note}", needs=needs, costly=costly)


STRING, HASH, LIST, SET, ZSET, STORED, WIDE = (
    longest(f"{kind}/<lane>") for kind in ("string", "hash", "list", "set", "zset", "to", "wide")
)
OWN, COUNTER = longest("own/<own>"), longest("counter/<own>")
# With items of four bytes, 72 KiB hold a set of 12,288, a hash of 8,190 and a sorted set of 4,608.
ITEMS = names("", 12_288, 4)
MOST, FIELD, MEMBER = each("{}", ITEMS[:8190]), ITEMS[8189], ITEMS[4607]
FIELDS, SCORED = each("{} 1", ITEMS[4095:8190]), each("1 {}", ITEMS[513:4608])
ELEMENTS = "e " * 8190
MANY = names("many/", 2048)
WRITTEN = names("written/<lane>", 1024)
PAIRS = each("{} " + KIB[:512], WRITTEN)
ALL_SETS, ALL_ZSETS = (" ".join(key.replace("<lane>", f"{lane % LANES:06}") for lane in range(16)) for key in (SET, ZSET))

STRINGS = in_lanes(f"SET {STRING} {VALUE}")
HASHES = in_lanes(f"HSET {HASH} {each('{} 1', ITEMS[:4095])}", f"HSET {HASH} {FIELDS}")
LISTS = in_lanes(*[f"RPUSH {LIST} {ELEMENTS}"] * 3)
SETS = in_lanes(f"SADD {SET} {MOST}", f"SADD {SET} {each('{}', ITEMS[8190:])}")
ZSETS = in_lanes(f"ZADD {ZSET} {each('0 {}', ITEMS[:513])}", f"ZADD {ZSET} {SCORED}")
WIDE_SETS = in_lanes(f"SADD {WIDE} {each('{}', names('', 4, len(VALUE)))}")
MANY_KEYS = Filling([command(f"MSET {each('{} ' + KIB[:400], MANY[at : at + 512])}", OK) for at in range(0, 2048, 512)])
LARGE = names("large/", 2048)
LARGE_KEYS = Filling(
    [command("MSET", OK, *(word for key in LARGE[at : at + 32] for word in (key, VALUE))) for at in range(0, 2048, 32)]
)
FULL_DATABASE = database(1, KIB)
PUT_BACK = f"SET {STRING} {VALUE}"

KEY_ROWS = [
    repeated(f"SET {OWN} {VALUE} PX 3600000", OK, costly=True),
    *(repeated(f"{name} {OWN} {ttl} {VALUE}", OK) for name, ttl in (("SETEX", 3600), ("PSETEX", 3_600_000))),
    *(
        repeated(text, WHOLE, STRINGS)
        for text in (f"GET {STRING}", f"GETSET {STRING} {VALUE}", f"GETEX {STRING} EX 3600", f"GETRANGE {STRING} 0 -1")
    ),
    undone(f"GETDEL {STRING}", f"SETNX {STRING} {VALUE}", WHOLE, STRINGS),
    undone(f"DELEX {STRING} IFEQ {VALUE}", f"APPEND {STRING} {VALUE}", ":1 :16384", STRINGS),
    undone(f"DELIFEQ {STRING} {VALUE}", PUT_BACK, ":1", STRINGS),
    undone(f"PERSIST {STRING}", f"EXPIRE {STRING} 3600", ":1 :1", STRINGS),
    undone(f"RENAME {LIST} renamed<lane>", f"RENAMENX renamed<lane> {LIST}", f"{OK} :1", LISTS),
    repeated(f"DIGEST {STRING}", r"\$16 ", STRINGS),
    repeated(f"TYPE {LIST}", r"\$4 list", LISTS),
    repeated(f"KUNCI.TOKEN {HASH} {FIELD}", NUMBER, HASHES),
    *(repeated(f"{name} {STRING}", NUMBER, STRINGS) for name in ("STRLEN", "TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME")),
    *(
        repeated(f"{name} {LIST} {end}", ":1", LISTS)
        for name, end in (("PEXPIRE", "3600000"), ("EXPIREAT", "<later>"), ("PEXPIREAT", "<later>000"))
    ),
    *(repeated(f"{name} {COUNTER}", ":") for name in ("INCR", "DECR")),
    *(repeated(f"{name} {COUNTER} 1000000", r"[:$]") for name in ("INCRBY", "DECRBY", "INCRBYFLOAT")),
    repeated("TIME", r"\*2 "),
    repeated(f"MGET {each('{}', MANY)}", r"\*2048 \$400 ", MANY_KEYS),
    repeated(f"TOUCH {each('{}', MANY)}", ":2048", MANY_KEYS),
    repeated(f"EXISTS {each('{}', LARGE)}", ":2048", LARGE_KEYS, note="32 MiB of values", costly=True),
    Row(command(f"MSET {PAIRS}", OK), command("DEL", ":1024", *WRITTEN).or_else(":0"), costly=True),
    Row(command(f"MSETNX {PAIRS}", ":1").or_else(":0"), command("UNLINK", ":1024", *WRITTEN).or_else(":0")),
]

HASH_ROWS = [
    repeated(f"HSET {HASH} {FIELDS}", ":0", HASHES),
    repeated(f"HMGET {HASH} {each('{}', [FIELD] * 8190)}", r"\*8190 \$1 ", HASHES, costly=True),
    undone(f"HDEL {HASH} {each('{}', ITEMS[4095:8190])}", f"HMSET {HASH} {FIELDS}", ":4095", HASHES),
    undone(f"HDEL {HASH} {FIELD}", f"HSETNX {HASH} {FIELD} 1", ":1 :1", HASHES),
    undone(f"HINCRBY {HASH} {FIELD} 1", f"HINCRBYFLOAT {HASH} {FIELD} -1", ":2", HASHES),
    *(repeated(f"{name} {HASH} {FIELD}", "[:$]1", HASHES) for name in ("HGET", "HEXISTS", "HSTRLEN")),
    *(repeated(f"{name} {HASH}", "[:*]8190", HASHES) for name in ("HLEN", "HKEYS", "HVALS")),
    repeated(f"HGETALL {HASH}", r"\*16380", HASHES),
    repeated(f"HRANDFIELD {HASH} -8190 WITHVALUES", r"\*16380", HASHES),
    repeated(f"HSCAN {HASH} 0 MATCH *[{'z' * 240}0-9a-f]", r"\*2 \$1 0 \*16380", HASHES),
]

EMPTY = each("{}", names("empty/", 31))
LIST_ROWS = [
    undone(f"LPOP {LIST} 8190", f"LPUSH {LIST} {ELEMENTS}", r"\*8190", LISTS),
    undone(f"RPOP {LIST} 8190", f"RPUSH {LIST} {ELEMENTS}", r"\*8190", LISTS),
    undone(f"LREM {LIST} -8190 e", f"LPUSHX {LIST} {ELEMENTS}", ":8190", LISTS),
    undone(f"LTRIM {LIST} 8190 -1", f"RPUSHX {LIST} {ELEMENTS}", f"{OK} :24570", LISTS),
    undone(f"LINSERT {LIST} BEFORE e f", f"LPOP {LIST}", ":24571", LISTS),
    *(
        undone(f"{pop} 32 {EMPTY} {LIST} LEFT COUNT 8190", f"RPUSH {LIST} {ELEMENTS}", r"\*2 .*\*8190", LISTS)
        for pop in ("LMPOP", "BLMPOP 1")
    ),
    *(undone(f"{pop} {EMPTY} {LIST} 1", f"RPUSH {LIST} e", r"\*2 ", LISTS) for pop in ("BLPOP", "BRPOP")),
    Row(command(f"BLPOP {EMPTY} awaited 0", r"\*2 "), note="all wait for one list", beside=[command("RPUSH awaited e", NUMBER)]),
    *(
        repeated(f"{name} {LIST} {LIST} {rest}", r"\$1 e", LISTS)
        for name, rest in (("LMOVE", "LEFT RIGHT"), ("BLMOVE", "LEFT RIGHT 1"), ("RPOPLPUSH", ""), ("BRPOPLPUSH", "1"))
    ),
    repeated(f"LLEN {LIST}", ":24570", LISTS),
    repeated(f"LINDEX {LIST} -1", r"\$1 e", LISTS),
    repeated(f"LRANGE {LIST} 0 -1", r"\*24570", LISTS),
    repeated(f"LPOS {LIST} e COUNT 0", r"\*24570", LISTS),
    repeated(f"LSET {LIST} -1 e", OK, LISTS),
]

SET_ROWS = [
    undone(f"SREM {SET} {MOST}", f"SADD {SET} {MOST}", ":8190 :8190", SETS),
    undone(f"SMOVE {SET} moved<lane> {FIELD}", f"SMOVE moved<lane> {SET} {FIELD}", ":1 :1", SETS),
    undone(f"SUNIONSTORE {STORED} {ALL_SETS}", f"SPOP {STORED} 8192", r":12288 \*8192", SETS),
    *(repeated(f"{name} {SET}", "[:*]12288", SETS) for name in ("SCARD", "SMEMBERS")),
    repeated(f"SRANDMEMBER {SET} -12288", r"\*12288", SETS),
    repeated(f"SISMEMBER {SET} {ITEMS[-1]}", ":1", SETS),
    repeated(f"SMISMEMBER {SET} {MOST}", r"\*8190 :1", SETS),
    *(repeated(f"{start} {ALL_SETS}", "[:*]12288", SETS) for start in ("SUNION", "SINTER", f"SINTERSTORE {STORED}")),
    *(repeated(f"{start} {ALL_SETS}", "[:*]0", SETS) for start in ("SDIFF", f"SDIFFSTORE {STORED}")),
    repeated(f"SSCAN {WIDE} 0 MATCH *{'a' * 254}!", r"\*2 \$1 0 \*0", WIDE_SETS),
]

RESCORE = f"ZADD {ZSET} {SCORED}"
SORTED_ROWS = [
    undone(f"ZREM {ZSET} {each('{}', ITEMS[513:4608])}", RESCORE, ":4095 :4095", ZSETS),
    *(
        undone(f"ZREMRANGEBY{by} {ZSET} {bounds}", RESCORE, ":4095", ZSETS)
        for by, bounds in (("SCORE", "1 1"), ("RANK", "513 -1"), ("LEX", f"[{ITEMS[513]} +"))
    ),
    undone(f"ZPOPMAX {ZSET} 4095", RESCORE, r"\*8190", ZSETS),
    undone(f"ZPOPMIN {ZSET} 513", f"ZADD {ZSET} {each('0 {}', ITEMS[:513])}", r"\*1026", ZSETS),
    undone(f"BZPOPMAX {EMPTY} {ZSET} 1", f"ZINCRBY {ZSET} 1 {MEMBER}", r"\*3 ", ZSETS),
    undone(f"BZPOPMIN {EMPTY} {ZSET} 1", f"ZADD {ZSET} 0 {ITEMS[0]}", r"\*3 ", ZSETS),
    *(repeated(f"{name} {ZSET} {MEMBER}", "[:$]", ZSETS) for name in ("ZSCORE", "ZRANK", "ZREVRANK")),
    repeated(f"ZMSCORE {ZSET} {each('{}', [MEMBER] * 8190)}", r"\*8190 \$1 1", ZSETS),
    *(
        repeated(f"{name} {ZSET} {bounds}", "[:*]4608", ZSETS)
        for name, bounds in (("ZCARD", ""), ("ZCOUNT", "0 1"), ("ZLEXCOUNT", "- +"), ("ZRANGEBYLEX", "- +"), ("ZREVRANGEBYLEX", "+ -"))
    ),
    *(
        repeated(f"{name} {ZSET} {bounds} WITHSCORES", r"\*9216", ZSETS)
        for name, bounds in (("ZRANGE", "0 -1"), ("ZREVRANGE", "0 -1"), ("ZRANGEBYSCORE", "0 1"), ("ZREVRANGEBYSCORE", "1 0"))
    ),
    *(repeated(f"{name} {STORED} 16 {ALL_ZSETS}", ":4608", ZSETS) for name in ("ZINTERSTORE", "ZUNIONSTORE")),
    repeated(f"ZSCAN {ZSET} 0 MATCH *[{'z' * 240}0-9a-f]", r"\*2 \$1 0 \*9216", ZSETS),
]

SELECT = [command("SELECT 1", OK)]
LISTING_ROWS = [
    Row(command("DBSIZE", ":16384"), setup=SELECT, needs=[FULL_DATABASE], costly=True),
    Row(command("KEYS *", r"\*16384"), setup=SELECT, needs=[FULL_DATABASE]),
    Row(command(f"KEYS {GLOB}", r"\*0"), note="the costliest pattern", setup=SELECT, needs=[FULL_DATABASE], costly=True),
    Row(command(f"SCAN 0 MATCH {GLOB}", r"\*2 \$\d+ [1-9]\d* \*0"), setup=SELECT, needs=[FULL_DATABASE], costly=True),
    *(Row(command(text, TOO_MANY), note="too many keys", needs=[FULL_DATABASE, STRINGS]) for text in ("DBSIZE", "FLUSHALL")),
    Row(command("FLUSHDB", OK), setup=[command("SELECT 2", OK)], needs=[replace(database(2, "v"), is_used_up=True)]),
]

SPIN = "while true do end"
LOAD_SPIN = [command("SCRIPT LOAD", r"\$40 ", SPIN)]
SPIN_HASH = sha1(SPIN.encode()).hexdigest()
NEW_SCRIPT = "local a = '<unique>' " + "if a == 1 then a = {a, function() return a end} end " * 314 + "return 1"
EXTEND = "for _, key in ipairs(KEYS) do redis.call('pexpire', key, 86400000) end return #KEYS"
SCRIPT_ROWS = [
    endless("a loop", "", costly=True),
    endless("HMGET", "redis.call('hmget', unpack(ARGV))", HASH, *[FIELD] * 7000, needs=[HASHES], costly=True),
    endless("SINTERSTORE", "redis.call('sinterstore', unpack(ARGV))", STORED, *ALL_SETS.split(), needs=[SETS]),
    endless("SSCAN", "redis.call('sscan', a, 0, 'match', b)", WIDE, f"*{'a' * 254}!", needs=[WIDE_SETS]),
    endless("redis.sha1hex", "redis.sha1hex(a)", KIB * 1000, costly=True),
    endless("cjson", "cjson.encode(cjson.decode(a))", "[" + "1.5," * 16_000 + "1]"),
    endless("string.find", "string.find(a, b, 1, true)", KIB * 4, KIB[1:] + "!"),
    endless("string.gsub", "string.gsub(a, '.-.-.-!', '')", VALUE),
    endless("string.rep", "string.rep('v', 100000):upper():reverse()"),
    endless("table.sort", "table.sort(ARGV)", *names("", 4096, 128)),
    Row(command("EVAL", ":1", "for _ = 1, 19000 do end return 1", "0").pipelined(BATCH), note="just within the first budget"),
    Row(command("EVAL", ":2049", EXTEND, "2049", HASH, *MANY), note="a renewal in parts", needs=[HASHES, MANY_KEYS]),
    Row(command("EVAL", ":1", NEW_SCRIPT, "0"), note="new scripts", costly=True),
    Row(command("EVAL_RO", OVER_BUDGET, SPIN, "0")),
    *(Row(command(f"{name} {SPIN_HASH} 0", OVER_BUDGET), setup=LOAD_SPIN) for name in ("EVALSHA", "EVALSHA_RO")),
    Row(command("SCRIPT LOAD", r"\$40 ", NEW_SCRIPT), command("SCRIPT FLUSH", OK), note="LOAD and FLUSH"),
    Row(command("SCRIPT EXISTS", r"\*8190 :1", *[SPIN_HASH] * 8190), note="EXISTS", setup=LOAD_SPIN),
]

CHANNELS, CHANNEL = names("channel/<own>", 1024, 248), longest("channel/", 248)
PATTERNS = [f"channel/*{'a' * count}" for count in range(96, 160)]
LISTEN = command("PSUBSCRIBE", r"\*3 \$10 psubscribe", *PATTERNS, answers=len(PATTERNS))
SUBSCRIBED = Filling([command("SUBSCRIBE", r"\*3 ", *CHANNELS, answers=1024)], 16, connections=16)
HELLO = command("HELLO 3", r"\*7 ")
TRACK = command("CLIENT TRACKING ON BCAST PREFIX tracked/", OK)
MESSAGE_ROWS = [
    repeated(f"PUBLISH {CHANNELS[0]} {VALUE}", NUMBER),
    *(
        Row(command(begin, r"\*3 ", *CHANNELS, answers=1024), command(end, r"\*3 ", *CHANNELS, answers=1024))
        for begin, end in (("SUBSCRIBE", "UNSUBSCRIBE"), ("PSUBSCRIBE", "PUNSUBSCRIBE"))
    ),
    Row(
        LISTEN.notifications(r"\*4 \$8 pmessage"),
        note="64 patterns each, which all match",
        setup=[LISTEN],
        beside=[command(f"PUBLISH {CHANNEL} {KIB}", NUMBER)],
        costly=True,
    ),
    Row(
        TRACK.notifications(r"\*2 \$10 invalidate"),
        note="tracked keys change",
        setup=[HELLO, TRACK],
        beside=[command(f"MSET {each('{} <unique>', names('tracked/', 512))}", OK)],
    ),
    Row(command(f"PUBSUB CHANNELS {GLOB}", r"\*0"), note="16,384 channels", needs=[SUBSCRIBED]),
]

CONNECTION_ROWS = [
    # With 16 sets in each command, no transaction would be answered within the row's time.
    Row(replace(atomic(":12288", *[f"SINTERSTORE {STORED} {SET}"] * 128), calls=("MULTI", "EXEC")), needs=[SETS], costly=True),
    Row(command("MULTI", OK), command(f"SET {OWN} {KIB * 7}", r"\$6 QUEUED").pipelined(128), command("DISCARD", OK)),
    Row(command("WATCH", OK, *MANY), command("UNWATCH", OK), needs=[MANY_KEYS]),
    *(repeated(f"{name} {KIB * 1023}", r"\$1047552 ") for name in ("PING", "ECHO")),
    Row(command("PING", r"\$4 PONG").pipelined(16_384), note="a deep pipeline", costly=True),
    Row(command("AUTH <token>", OK).pipelined(1024), setup=[HELLO]),
    Row(command(f"HELLO 3 AUTH user <token> SETNAME {KIB}", r"\*7 ").pipelined(256), setup=[HELLO]),
    Row(command(f"CLIENT SETNAME {KIB}", OK).pipelined(256), setup=[HELLO]),
    Row(command("RESET", r"\$5 RESET").pipelined(1024), command("AUTH <token>", OK), setup=[HELLO]),
    Row(command("QUIT", OK)),
    repeated("SELECT 0", OK),
    repeated("INFO", r"\$\d+ # Server"),
    repeated("COMMAND LIST", r"\*\d{3} "),
    repeated("ROLE", r"\*3 "),
    repeated("WAIT 1 0", ":0"),
    repeated(f"CONFIG GET {MOST}", r"\*0"),
    repeated("CLUSTER INFO", "-ERR This instance has cluster support disabled"),
    repeated("SENTINEL MASTERS", r"\*2 "),
]

ROWS = [*KEY_ROWS, *HASH_ROWS, *LIST_ROWS, *SET_ROWS, *SORTED_ROWS, *LISTING_ROWS, *SCRIPT_ROWS, *CONNECTION_ROWS, *MESSAGE_ROWS]
