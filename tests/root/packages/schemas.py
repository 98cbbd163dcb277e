"""Validates an SBOM against its published schema: `schemas.py sbom FILE`."""

import json
import sys
from importlib.util import find_spec
from pathlib import Path

import jsonschema
from referencing import Registry, Resource


def sbom(file: Path) -> None:
    directory = Path(find_spec("cyclonedx").origin).parent / "schema/_res"
    schemas = {path.name: json.loads(path.read_text()) for path in directory.glob("*.schema.json")}
    base = "http://cyclonedx.org/schema/"
    registry = Registry().with_resources((base + name, Resource.from_contents(one)) for name, one in schemas.items())
    document = json.loads(file.read_text())
    jsonschema.Draft7Validator(schemas["bom-1.6.SNAPSHOT.schema.json"], registry=registry).validate(document)

    components = [document["metadata"]["component"], *document["components"]]
    named = {reference for entry in document["dependencies"] for reference in entry["dependsOn"]}
    assert named == {one["bom-ref"] for one in document["components"]}, "a component that nothing needs, or the reverse"
    names = {one["name"] for one in components}
    assert {"openraft", "rustls", "mimalloc", "aws-lc", "luau", "preact"} <= names, "something that ships is missing"
    assert ("musl" in names) == ("-linux-" in file.name), "only the programs for Linux have their C library in them"
    assert not {"proptest", "kunci-sim", "serde_derive", "cc", "vite"} & names, "something is listed that doesn't ship"


if __name__ == "__main__":
    sbom(Path(sys.argv[2]))
