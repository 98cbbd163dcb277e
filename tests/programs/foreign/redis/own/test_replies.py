"""The same commands to kunci and to Redis."""

import os
import socket
from pathlib import Path

import pytest
import redis
from conftest import LOGS
from servers import HOST, Redis, until

PORT = int(os.environ["FOREIGN_REDLOCK_ADDRESSES"].rpartition(":")[2])
# The fields whose values don't depend on the instance or the moment.
FIXED = [b"flags", b"role-reported", b"num-slaves", b"num-other-sentinels", b"quorum", b"voted-leader"]
NUMBERS = ["1798700000.0072799", "1798700000007279", "1/3", "0.1+0.2", "-2.5", "3.5", "2^53", "1e14", "1e15", "1e-5", "1e21", "7", "1/0"]
USES = [
    "tostring(n)", "n .. ''", "1 .. n .. n", "string.format('%s|%5.20s|%q|%%s', n, n, n)", "string.format('%.17g %f %g', n, n, n)",
    "table.concat({n, 'a'}, n)", "string.len(n)", "string.sub(n, 2)", "string.rep(n, 2)", "string.upper(n)", "string.match(n, '.*')",
    "(string.gsub('a', 'a', n))", "(string.gsub('a', 'a', {a = n}))", "(string.gsub('a', 'a', function() return n end))",
    "redis.sha1hex(n)", "redis.call('echo', n)", "n", "tostring(n % 3)", "tostring(n * -0)", "string.format('%d', n % 1e18)",
    "cjson.decode(string.format('%.17g', n)) == n", "cjson.decode(n) == n", "n < 1/0 and cjson.encode({n})",
    "n < 2^51 and {bit.tobit(n), bit.band(n, 255), bit.lshift(n, 1), bit.tohex(n)}",
]


class Sentinel(Redis):
    def argv(self):
        config = Path(self.data.name, "sentinel.conf")
        config.write_text("".join(f"sentinel monitor {name} {HOST} {self.options[0]} 2\n" for name in ("mymaster", "kunci")))
        return ["redis-server", str(config), "--sentinel", "--bind", HOST, "--port", str(self.port)]


def read(file):
    line = file.readline().strip()
    if line[:1] in (b"$", b"=") and line != b"$-1":
        return file.read(int(line[1:]) + 2)[:-2]
    if line[:1] in b"*%>~":
        return [line, *(read(file) for _ in range(int(line[1:]) * (2 if line[:1] == b"%" else 1)))]
    return (line,)


def masked(reply):
    """The reply with its types, and without addresses, ids and times."""
    if not isinstance(reply, list):
        return reply
    if reply[1:2] == [b"name"]:
        fields = zip(reply[3::2], reply[4::2], strict=True)
        return [reply[0], *((name, value if name in FIXED else len(value) == 40 or value.isdigit()) for name, value in fields)]
    return [(isinstance(item, bytes) and item.isdigit()) or masked(item) for item in reply]


def ask(port, version, command):
    with socket.create_connection((HOST, port), timeout=30) as connection, connection.makefile("rb") as file:
        connection.sendall(b"".join(redis.Connection().pack_commands([("HELLO", version), command.split()])))
        read(file)
        return masked(read(file))


@pytest.mark.parametrize("version", [2, 3])
def test_a_sentinel_replies_as_that_of_redis(stack, version):
    master = stack.enter_context(Redis(LOGS))
    real, *_ = (stack.enter_context(Sentinel(LOGS, master.port)).port for _ in range(3))
    for name in ("mymaster", "kunci"):
        until("the sentinels meet", lambda name=name: str(ask(real, 2, f"SENTINEL SENTINELS {name}")).count("b'sentinel'") == 2)
    words = ["GET-MASTER-ADDR-BY-NAME", "MASTER", "MASTERS", "SENTINELS", "REPLICAS", "SLAVES"]
    commands = [f"SENTINEL {word} {name}" for word in words for name in ("mymaster", "")]
    for command in [*commands, "SENTINEL", "PING", "SUBSCRIBE +switch-master"]:
        assert ask(PORT, version, command) == ask(real, version, command), command


def test_scripts_treat_numbers_as_redis_does(stack):
    clients = [redis.Redis(HOST, port) for port in (PORT, stack.enter_context(Redis(LOGS)).port)]
    scripts = [f"local n = {number} return {use}" for number in NUMBERS for use in USES]
    scripts += [r"""return cjson.decode(' ["\\ud83d\\ude00\\u00e9\\n\255", 0x1f, -1E2, [], true, null] ')"""]
    answers = [(script, *(client.eval(script, 0) for client in clients)) for script in scripts]
    differing = [answer for answer in answers if answer[1] != answer[2]]
    assert not differing, "\n".join(map(str, differing))
