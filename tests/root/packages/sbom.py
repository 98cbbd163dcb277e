"""Checks an SBOM against its published schema and its program: `sbom.py SBOM PROGRAM`."""

import hashlib
import json
import sys
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

file, program = map(Path, sys.argv[1:])
error = JsonStrictValidator(SchemaVersion.V1_6).validate_str(file.read_text())
assert error is None, error
document = json.loads(file.read_text())
assert document["metadata"]["component"]["hashes"][0]["content"] == hashlib.sha256(program.read_bytes()).hexdigest()

named = {reference for entry in document["dependencies"] for reference in entry["dependsOn"]}
assert named == {one["bom-ref"] for one in document["components"]}, "a component that nothing needs, or the reverse"
names = {one["name"] for one in document["components"]}
assert {"openraft", "rustls", "mimalloc", "aws-lc", "luau", "preact"} <= names, "something that ships is missing"
assert ("musl" in names) == ("-linux-" in file.name), "only the programs for Linux have their C library in them"
assert not {"proptest", "kunci-sim", "serde_derive", "cc", "vite"} & names, "something is listed that doesn't ship"
