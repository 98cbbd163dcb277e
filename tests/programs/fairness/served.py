"""Lists the calls that the server has, from its OpenAPI document and the tables in its source."""

import json
import re
from collections import Counter
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from rows import Row, Wire

ROOT = Path(__file__).resolve().parents[3]


@cache
def source(crate: str) -> str:
    return "\n".join(file.read_text() for file in sorted((ROOT / "crates" / crate / "src").rglob("*.rs")))


def listed(crate: str, table: str, item: str) -> list[str]:
    """The items of a table, in whichever file of the crate it is. Both arguments are patterns with one group."""
    items = re.findall(item, "\n".join(re.findall(table, source(crate), re.DOTALL)))
    if not items:
        raise SystemExit(f"fairness: crates/{crate} has no list that matches {table}: update tests/programs/fairness/served.py")
    return items


def zookeeper_operations() -> dict[str, int]:
    pairs = (item.split(": i32 = ") for item in listed("compat", r"mod op \{(.*?)\n\}", r"const (\w+: i32 = -?\d+)"))
    # ERROR occurs only in responses.
    return {name: int(number) for name, number in pairs if name != "ERROR"}


@cache
def etcd_methods() -> dict[str, tuple[str, str]]:
    """Each method's path in gRPC, and its first one in the gateway."""
    pairs = (item.split('"') for item in listed("compat", r"\nmethods! \{(.*?)\n\}", r'=\s+"([^"]+",\s+"[^"]+)"'))
    return {grpc.rpartition("/")[2]: (grpc, gateway) for grpc, _, gateway in pairs}


def http_calls() -> list[str]:
    paths = json.loads((ROOT / "docs/openapi.json").read_text())["paths"]
    calls = [f"{method.upper()} {path}" for path, methods in paths.items() for method in methods]
    calls += [f"GET {path}" for path in listed("server", r"const ASSETS:(.*?)\n\];", r'asset!\(\s*"([^"]+)"')]
    calls += [f"GET {path}" for path in listed("compat", r"const VERSION_PATH:(.*?);", r'"(.+)"')]
    calls += [f"{method} /terraform/{{resource}}" for method in listed("server", r"impl TerraformCall \{(.*?)\n\}", r'"([A-Z]+)"')]
    known = {call.split()[1] for call in calls}
    routes = listed("server", r"fn api_routes\((.*?)\n\}", r'\.route\(\s*"([^"]+)"')
    return calls + [f"(not in docs/openapi.json) {route}" for route in routes if route not in known]


def calls() -> dict[Wire, list[str]]:
    redis = listed("compat", r"static KEY_COMMANDS:(.*?)\n\];", r'row\(\s*"([^"]+)"')
    redis += listed("compat", r'const CONNECTION_COMMANDS: &str =\s+"(.*?)"', r"([\w.-]+)")
    return {
        "http": http_calls(),
        "native": listed("api", r"const fn form\(self\)(.*?)\n    \}", r'"([A-Z])[ "]'),
        "redis": [name.upper() for name in redis],
        "etcd": list(etcd_methods()),
        "zookeeper": list(zookeeper_operations()),
        "word": listed("compat", r'const WORDS: &str =\s+"(.*?)"', r"(\w+)"),
    }


def mismatches(rows: Sequence[Row]) -> list[str]:
    """What keeps the table from having exactly the server's calls. Rows for the gateway are optional."""
    required = {f"{wire} {call}" for wire, names in calls().items() for call in names}
    optional = {f"gateway {method}" for method in etcd_methods()}
    sent = {f"{row.wire} {call}" for row in rows for call in row.calls}
    return [
        *(f"{call} has no row: add one in tests/programs/fairness/table" for call in sorted(required - sent)),
        *(f"a row sends {call}, which the server doesn't have" for call in sorted(sent - required - optional)),
        *(f"{count} rows are named {name}: add a note" for name, count in Counter(row.name for row in rows).items() if count > 1),
    ]
