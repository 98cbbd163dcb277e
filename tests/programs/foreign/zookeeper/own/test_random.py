"""Sends the same random calls to a real ZooKeeper and to kunci, and compares all that the sessions hear.

`ZOOKEEPER_SEEDS="$(seq 100 150)"` runs other seeds.
"""

import itertools
import os
import random
import time
import uuid
from collections import defaultdict

from servers import ZooKeeper
from wire import CODES, EVENTS, OPEN, Notification, Response, Session, Stat

SEEDS = os.environ.get("ZOOKEEPER_SEEDS", "").split()
# A seed has to end within the 60 s after which kunci removes an empty container.
STEPS = 300
PLAIN = ["/a", "/b", "/a/a", "/a/b", "/a/a/a"]
ODD = ["/a b", "/a.", "/a0", "/...", "/é世", "/a/*", "/%2F", "/a:{b}", "/zookeeper", "/a/0000000001", "/" + "n" * 150]
MALFORMED = ["/", "//a", "/.", "/..", "/a/../b", "/\0", "/\x01", "/\x7f", "/\ufff0"]
DATA = [None, b"", b"x", b"\0\xff", b"y" * 2000]

PERSISTENT, RECURSIVE = 0, 1
ACLS = [OPEN] * 9 + [[(31, "auth", "")], [(31, "auth", ""), (1, "world", "anyone")], [(13, "world", "anyone")]]

OUTCOMES = {
    **dict.fromkeys(["create", "create2", "createContainer"], "ok NoNode NodeExists NoChildrenForEphemerals"),
    **dict.fromkeys(["exists", "getData", "getChildren", "getChildren2", "getACL"], "ok NoNode"),
    **dict.fromkeys(["checkWatches", "removeWatches"], "ok NoWatcher"),
    **dict.fromkeys(["to itself", "to another", "in a pipeline", "at setWatches"], " ".join(EVENTS.values())),
    "at close": "deleted children",
    "delete": "ok NoNode BadVersion NotEmpty",
    "setData": "ok NoNode BadVersion",
    "in multi": "ok NoNode NodeExists BadVersion NotEmpty NoChildrenForEphemerals",
    "data": "None b''",
    "sync": "ok",
    "addWatch": "ok",
    "persistent": " ".join(EVENTS.values()),
    "recursive": "created deleted changed",
    "NoAuth": "create delete setData getData getChildren",
    "malformed": "BadArguments NoNode",
}


class Calls:
    """Draws calls about a few paths, so that they often meet."""

    def __init__(self, chance):
        # The root's path is also created as a sequential node. Under `/`, its number would depend on other suites.
        self.parent = f"/random-{uuid.uuid4().hex[:6]}"
        self.pick, self.root = chance.choice, f"{self.parent}/r"
        self.usual = [self.root + path for path in PLAIN * 2 + chance.sample(ODD, 2)]
        self.created = []
        # ZooKeeper 3.8.0 keeps one mode for a connection and a path. So each session watches a path in only one way.
        self.modes = [{path: self.pick([PERSISTENT, RECURSIVE]) for path in chance.sample([self.root, *self.usual], n)} for n in (0, 2, 5)]

    def path(self):
        return self.pick(self.usual + self.created[-4:])

    def version(self):
        return self.pick([-1, -1, -1, 0, 0, 1, 2])

    def write(self, create):
        mode, path, data = self.pick([0, 0, 0, 1, 1, 2, 3, 4]), self.path(), self.pick(DATA)
        # The name of a sequential node may be its number alone.
        end = self.pick(["", "/"]) if mode in (2, 3) else ""
        creation = ("createContainer" if mode == 4 else create, path + end, data, self.pick(ACLS), mode)
        return self.pick([creation, ("delete", path, self.version())] * 2 + [("setData", path, data, self.version())])

    def any(self):
        path = self.pick([self.root] + [self.path()] * 7)
        match self.pick(["write", "read"] * 3 + ["multi", "other"]):
            case "write":
                return self.write(self.pick(["create", "create2"]))
            case "read":
                return self.pick(["exists", "getData", "getChildren", "getChildren2"]), path, self.pick([True, True, False])
            case "multi":
                check = ("check", path, self.version())
                return "multi", [self.pick([check] + [self.write("create")] * 4) for _ in range(self.pick([0, 1, 2, 2, 2, 3, 4]))]
        kind = self.pick([1, 2, 3])
        return self.pick([("getACL", path), ("sync", path), ("checkWatches", path, kind), ("removeWatches", path, kind)])

    def of_session(self, index):
        call, modes = self.any(), self.modes[index]
        match call:
            case "checkWatches" | "removeWatches" as name, path, _ if path in modes:
                return name, path, 3
            case _, path, True if path in modes:
                return "addWatch", path, modes[path]
        return call

    def set_watches(self, index):
        modes = self.modes[index]
        once = [sorted({self.path() for _ in range(self.pick(range(5)))} - set(modes)) for _ in range(3)]
        lasting = [[path for path in modes if modes[path] == mode and self.pick([True, False])] for mode in (PERSISTENT, RECURSIVE)]
        return ("setWatches2", *once, *lasting) if modes else ("setWatches", *once)

    def malformed(self):
        path = self.pick(["relative", *(self.root + path for path in MALFORMED)])
        return self.pick([("create", path, b"", OPEN, 0), ("delete", path, -1), ("setData", path, b"", -1), ("getData", path, False)])


class Trial:
    """One seed. A pair is a session on ZooKeeper and its twin on kunci."""

    def __init__(self, seed, original, nodes):
        self.chance, self.original, self.nodes = random.Random(seed), original, nodes
        self.calls, self.history, self.reached = Calls(self.chance), [], set()
        # kunci's session ids and zxids, by ZooKeeper's.
        self.owners, self.zxids = {0: 0}, defaultdict(set)
        # ZooKeeper's zxids of a multi or a close, where kunci has one for each change.
        self.compound = set()
        self.pairs, self.away = [self.begin() for _ in range(3)], set()

    def connect(self, pair):
        timeouts = pair[0].connect(self.original), pair[1].connect(self.chance.choice(self.nodes))
        login = ("auth", 0, "digest", self.chance.choice(["a:one", "a:two"]))
        if all(timeouts):
            self.same(*(session.send([login]) for session in pair))
        return timeouts

    def begin(self):
        pair = Session(), Session()
        assert self.connect(pair) == (60_000, 60_000)
        self.owners[pair[0].id] = pair[1].id
        return pair

    def run(self):
        self.same(*self.send(0, [("create", self.calls.parent, b"", OPEN, 0)]))
        self.compare(0, [("create", self.calls.root, b"", OPEN, 0)], "to itself")
        for _ in range(STEPS):
            self.step(self.chance.randrange(3))
        for index in self.away:
            self.connect(self.pairs[index])
        for index in range(3):
            self.close(index)

    def step(self, index):
        pair = self.pairs[index]
        (action,) = self.chance.choices(["one", "pipeline", "drop", "close", "malformed"], [60, 28, 6, 4, 2])
        if index in self.away:
            self.away.remove(index)
            assert self.connect(pair) == (60_000, 60_000)
            self.compare(index, [self.calls.set_watches(index)], "at setWatches")
        elif action == "one":
            self.compare(index, [self.calls.of_session(index)], "to itself")
        elif action == "pipeline":
            self.compare(index, [self.calls.of_session(index) for _ in range(self.chance.randint(2, 10))], "in a pipeline")
        elif action == "drop":
            self.away.add(index)
            for session in pair:
                session.drop()
        elif action == "close":
            self.close(index)
            self.pairs[index] = self.begin()
        else:
            # Clients refuse these paths themselves. ZooKeeper's code depends on which of its checks comes first.
            (real,), (ours,) = self.send(index, [self.calls.malformed()])
            assert {real.code, ours.code} <= {"BadArguments", "NoNode"}
            self.reached.add(("malformed", real.code))
        # Each notification has to come before the response to this read.
        for other in sorted({0, 1, 2} - self.away):
            self.compare(other, [("exists", self.calls.root, False)], "at close" if action == "close" else "to another")
        self.check_zxids()

    def close(self, index):
        # A closing client ignores notifications.
        (*_, real), (*_, ours) = self.send(index, [("close",)])
        self.same(real, ours)
        for session in self.pairs[index]:
            session.drop()
        assert self.connect(self.pairs[index]) == (0, 0), "a closed session was resumed"
        for session in self.pairs[index]:
            session.drop()

    def send(self, index, calls):
        self.history.append(f"session {index} sends {calls}")
        real, ours = (session.send(calls) for session in self.pairs[index])
        self.history += [f"  ZooKeeper: {real}", f"  kunci:     {ours}"]
        return real, ours

    def compare(self, index, calls, occasion):
        # ZooKeeper 3.8.0's checkWatches also finds other sessions' watches. A removeWatches after it has the right answer.
        calls = [one for call in calls for one in ([call, ("removeWatches", *call[1:])] if call[0] == "checkWatches" else [call])]
        real, ours = self.send(index, calls)
        for at, heard in enumerate(real):
            if heard[:2] == ("checkWatches", "ok"):
                real[at] = heard._replace(code=real[at + 1].code)
        if occasion == "at close":
            # ZooKeeper deletes a session's nodes in the order of a hash table.
            real[:-1], ours[:-1] = sorted(real[:-1]), sorted(ours[:-1])
        self.same(real, ours)
        for heard in real:
            self.reached.add((occasion, heard.event) if isinstance(heard, Notification) else (heard.call, heard.code))
            match heard:
                case Notification(event, _, path) if path.decode() in self.calls.modes[index]:
                    self.reached.add((("persistent", "recursive")[self.calls.modes[index][path.decode()]], event))
                case Response(call, "NoAuth"):
                    self.reached.add(("NoAuth", call))
                case Response("create" | "create2", "ok", _, [path, *_]) if len(path) < 200:
                    self.calls.created.append(path.decode())
                case Response("getData", "ok", _, [data, _]):
                    self.reached.add(("data", repr(data)))
                case Response("multi", "ok", _, [results]) if len(results) > 1:
                    self.reached.add(("in multi", CODES[min(code for _, code, *_ in results)]))

    def same(self, real, ours, newest=0):
        assert type(real) is type(ours), f"ZooKeeper has {real}, kunci {ours}"
        if isinstance(real, Response):
            assert real.code == ours.code, f"{real.call}: ZooKeeper has {real.code}, kunci {ours.code}"
            if real.call in ("multi", "close"):
                self.compound.add(real.zxid)
            self.same(real.body, ours.body, ours.zxid)
        elif isinstance(real, Stat):
            for field in ("version", "cversion", "aversion", "length", "children"):
                assert getattr(real, field) == getattr(ours, field), field
            for field in ("ctime", "mtime"):
                assert abs(getattr(real, field) - getattr(ours, field)) < 20_000, field
            for field in ("czxid", "mzxid", "pzxid"):
                assert getattr(ours, field) <= newest, f"{field} is above the zxid of its response"
                self.zxids[getattr(real, field)].add(getattr(ours, field))
            assert self.owners[real.owner] == ours.owner
        elif isinstance(real, list):
            for both in itertools.zip_longest(real, ours, fillvalue="nothing"):
                self.same(*both, newest)
        else:
            assert real == ours

    def check_zxids(self):
        before = 0
        for real, ours in sorted(self.zxids.items()):
            assert before < min(ours), f"kunci's {ours} for ZooKeeper's zxid {real} is out of order"
            assert len(ours) == 1 or real in self.compound, f"kunci has {ours} for ZooKeeper's zxid {real}"
            before = max(ours)


def test_kunci_answers_random_calls_as_zookeeper_does(logs, nodes):
    reached = set()
    with ZooKeeper(logs, "-Dznode.container.checkIntervalMs=86400000", "-Dzookeeper.forceSync=no") as original:
        for seed in SEEDS or range(12):
            trial, began = Trial(int(seed), original.target.address, nodes), time.monotonic()
            try:
                trial.run()
            except Exception as error:
                history = logs / f"zookeeper-seed-{seed}.txt"
                history.write_text("\n".join(trial.history).replace(trial.calls.root, "/r").replace("y" * 2000, "y…"))
                raise AssertionError(f"seed {seed}, after {time.monotonic() - began:.0f} s, see {history}: {error}") from error
            reached |= trial.reached
    missing = {(kind, outcome) for kind, outcomes in OUTCOMES.items() for outcome in outcomes.split()} - reached
    assert SEEDS or not missing
