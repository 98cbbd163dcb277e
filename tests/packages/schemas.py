"""Validates files against their published schemas: `schemas.py sbom FILE`, or `schemas.py kubernetes` with manifests as input."""

import json
import sys
from importlib.util import find_spec
from pathlib import Path

import jsonschema
import kubernetes_validate
import yaml
from referencing import Registry, Resource

# The oldest that docs/install.md promises, and the newest that there is a schema of.
KUBERNETES_VERSIONS = ["1.31", "1.37"]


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
    assert {"openraft", "rustls", "mimalloc", "aws-lc", "musl", "luau", "preact"} <= names, "something that ships is missing"
    assert not {"proptest", "kunci-sim", "serde_derive", "cc", "vite"} & names, "something is listed that doesn't ship"


def kubernetes() -> None:
    manifests = list(yaml.safe_load_all(sys.stdin))
    assert manifests
    for manifest in manifests:
        for version in KUBERNETES_VERSIONS:
            kubernetes_validate.validate(manifest, version, strict=True)

    # A selector that selects nothing is valid, and silent.
    kinds = {manifest["kind"]: manifest for manifest in manifests}
    labels = kinds["StatefulSet"]["spec"]["template"]["metadata"]["labels"]
    selectors = [one["spec"]["selector"] for one in manifests if one["kind"] == "Service"]
    selectors.append(kinds["PodDisruptionBudget"]["spec"]["selector"]["matchLabels"])
    selectors.append(kinds["NetworkPolicy"]["spec"]["podSelector"]["matchLabels"])
    assert all(selector == labels for selector in selectors), selectors


if __name__ == "__main__":
    sbom(Path(sys.argv[2])) if sys.argv[1] == "sbom" else kubernetes()
