"""Runs schemathesis against a new node: `with_node.py LOGS COMMAND...` adds the node's `--url` to the command."""

import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "bed/python"))

from cluster import Node


def main(logs: str, *command: str) -> int:
    with Node(Path(logs)) as node:
        print(f"the node's log is {node.log}", flush=True)
        return subprocess.call([*command, "--url", f"http://{node.address}"])


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
