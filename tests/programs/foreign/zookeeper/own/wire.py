"""A ZooKeeper client that hides nothing: no retries, no checks of paths, and every frame in the order of its arrival."""

import io
import socket
import struct
from collections import namedtuple

# For each call: its number, the fields of its request, and those of its response. `encode` and `decode` know the letters.
CALLS = {
    "create": (1, "ssai", "s"),
    "delete": (2, "si", ""),
    "exists": (3, "s?", "t"),
    "getData": (4, "s?", "st"),
    "setData": (5, "ssi", "t"),
    "getACL": (6, "s", "at"),
    "getChildren": (8, "s?", "l"),
    "sync": (9, "s", "s"),
    "getChildren2": (12, "s?", "lt"),
    "check": (13, "si", ""),
    "multi": (14, "m", "m"),
    "create2": (15, "ssai", "st"),
    "checkWatches": (17, "si", ""),
    "removeWatches": (18, "si", ""),
    "createContainer": (19, "ssai", "st"),
    "setWatches": (101, "qlll", ""),
    "setWatches2": (105, "qlllll", ""),
    "addWatch": (106, "si", "i"),
    "auth": (100, "iss", ""),
    "close": (-11, "", ""),
}
RESULTS = {number: fields for number, _, fields in CALLS.values()} | {-1: "i"}
CODES = {0: "ok", -8: "BadArguments", -101: "NoNode", -103: "BadVersion", -108: "NoChildrenForEphemerals"}
CODES |= {-102: "NoAuth", -110: "NodeExists", -111: "NotEmpty", -121: "NoWatcher"}
EVENTS = {1: "created", 2: "deleted", 3: "changed", 4: "children"}
OPEN = [(31, "world", "anyone")]

Stat = namedtuple("Stat", "czxid mzxid ctime mtime version cversion aversion owner length children pzxid")
Response = namedtuple("Response", "call code zxid body")
Notification = namedtuple("Notification", "event state path")


def encode(fields, *values):
    out = b""
    for field, value in zip(fields, values, strict=True):
        match field:
            case "s":
                text = value.encode() if isinstance(value, str) else value
                out += encode("i", -1) if text is None else encode("i", len(text)) + text
            case "l":
                out += encode("i" + "s" * len(value), len(value), *value)
            case "a":
                out += encode("i", len(value)) + b"".join(encode("iss", *entry) for entry in value)
            case "m":
                for name, *arguments in value:
                    out += encode("i?i" + CALLS[name][1], CALLS[name][0], False, -1, *arguments)
                out += encode("i?i", -1, True, -1)
            case _:
                out += struct.pack(f">{field}", value)
    return out


def decode(fields, frame):
    def one(field):
        match field:
            case "s":
                return None if (length := one("i")) < 0 else frame.read(length)
            case "l":
                return sorted(decode("s" * one("i"), frame))
            case "a":
                return decode("iss" * one("i"), frame)
            case "t":
                return Stat(*decode("qqqqiiiqiiq", frame))
            case "m":
                headers = iter(lambda: decode("i?i", frame), [-1, True, -1])
                return [[number, code, *decode(RESULTS[number], frame)] for number, _, code in headers]
        return struct.unpack(f">{field}", frame.read(struct.calcsize(field)))[0]

    return [one(field) for field in fields]


class Session:
    def __init__(self):
        self.id, self.password, self.zxid, self.xid = 0, bytes(16), 0, 0

    def connect(self, address):
        """Begins or resumes the session. Returns its timeout, which is 0 if it has ended."""
        self.socket = socket.create_connection(tuple(address.split(":")), timeout=20)
        self.reader = self.socket.makefile("rb")
        self.socket.sendall(encode("s", encode("iqiqs?", 0, self.zxid, 60_000, self.id, self.password, False)))
        _, timeout, self.id, self.password, _ = decode("iiqs?", self.frame())
        return timeout

    def drop(self):
        self.reader.close()
        self.socket.close()

    def frame(self):
        assert self.reader.peek(), "the server closed the connection"
        return io.BytesIO(*decode("s", self.reader))

    def send(self, calls):
        """Sends all calls at once. Returns the responses and notifications up to the last response."""
        out, waiting, heard = b"", [], []
        for name, *arguments in calls:
            self.xid += 1
            xid, arguments = (-8, [self.zxid, *arguments]) if name.startswith("setWatches") else (self.xid, arguments)
            out += encode("s", encode("ii" + CALLS[name][1], xid, CALLS[name][0], *arguments))
            waiting.append((xid, name))
        self.socket.sendall(out)
        while waiting:
            frame = self.frame()
            xid, zxid, code = decode("iqi", frame)
            if xid == -1:
                event, state, path = decode("iis", frame)
                heard.append(Notification(EVENTS[event], state, path))
            else:
                expected, name = waiting.pop(0)
                assert xid == expected, "a response is out of order"
                # Clients ignore a zxid that isn't positive.
                assert not 0 < zxid < self.zxid, f"the zxid of {name} went back"
                self.zxid = max(self.zxid, zxid)
                heard.append(Response(name, CODES.get(code, code), zxid, [] if code else decode(CALLS[name][2], frame)))
            assert not frame.read(), f"bytes are left after {heard[-1]}"
        return heard
