"""Writes the image as one reproducible multi-platform archive: `steady_image.py VERSION TREE TO ARCHITECTURE…`.

The archive is an OCI layout, whose `index.json` only names the image. The image itself has Docker's format throughout, because OCI's has
no health check, and some registries refuse a mixture. Docker's classic image store ignores the layout and reads `manifest.json`, which can
give a name to only one image: the first.
"""

import gzip
import hashlib
import io
import json
import os
import sys
import tarfile
import time
from pathlib import Path

from dockerfile import Json, build
from programs import ADDRESS

INDEX = "application/vnd.oci.image.index.v1+json"
LIST = "application/vnd.docker.distribution.manifest.list.v2+json"
MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
CONFIG = "application/vnd.docker.container.image.v1+json"
LAYER = "application/vnd.docker.image.rootfs.diff.tar.gzip"


def encode(value: object) -> bytes:
    return json.dumps(value).encode()


def blob_path(descriptor: Json) -> str:
    return f"blobs/{descriptor['digest'].replace(':', '/')}"


def add_blob(files: dict[str, bytes], media_type: str, content: bytes) -> Json:
    """Returns the blob's descriptor."""
    descriptor = {"mediaType": media_type, "digest": f"sha256:{hashlib.sha256(content).hexdigest()}", "size": len(content)}
    files[blob_path(descriptor)] = content
    return descriptor


def add_image(files: dict[str, bytes], version: str, tree: Path, architecture: str) -> Json:
    """Returns the descriptor of the image's manifest."""
    epoch = int(os.environ["SOURCE_DATE_EPOCH"])
    settings, layer = build(tree, architecture, epoch)
    settings["Labels"]["org.opencontainers.image.version"] = version
    if ADDRESS:
        settings["Labels"]["org.opencontainers.image.source"] = ADDRESS
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(epoch))
    config = {
        "created": created,
        "os": "linux",
        "architecture": architecture,
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
        "history": [{"created": created, "created_by": "packaging/image"}],
    }
    layers = [add_blob(files, LAYER, gzip.compress(layer, compresslevel=6, mtime=0))]
    manifest = {"schemaVersion": 2, "mediaType": MANIFEST, "config": add_blob(files, CONFIG, encode(config)), "layers": layers}
    return add_blob(files, MANIFEST, encode(manifest)) | {"platform": {key: config[key] for key in ("os", "architecture")}}


def list_of(media_type: str, manifests: list[Json]) -> bytes:
    return encode({"schemaVersion": 2, "mediaType": media_type, "manifests": manifests})


def main(version: str, tree: str, target: str, *architectures: str) -> None:
    name = f"kunci:{version}"
    files = {"oci-layout": encode({"imageLayoutVersion": "1.0.0"})}
    images = [add_image(files, version, Path(tree), architecture) for architecture in architectures]
    # Engines expand a name without a registry in this way when they look it up.
    names = dict.fromkeys(["io.containerd.image.name", "org.opencontainers.image.ref.name"], f"docker.io/library/{name}")
    files["index.json"] = list_of(INDEX, [add_blob(files, LIST, list_of(LIST, images)) | {"annotations": names}])

    first = json.loads(files[blob_path(images[0])])
    layers = [blob_path(layer) for layer in first["layers"]]
    files["manifest.json"] = encode([{"Config": blob_path(first["config"]), "RepoTags": [name], "Layers": layers}])

    with tarfile.open(target, "w") as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))


if __name__ == "__main__":
    main(*sys.argv[1:])
