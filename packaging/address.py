"""Sets the project's public address in every file that names it: `address.py https://HOST/OWNER/REPOSITORY`.

The address stands in Cargo.toml, where the packaging scripts read it. Other manifests need a copy, and Go needs one in every import.
"""

import re
import shutil
import subprocess
import sys
from pathlib import Path

from programs import REPO

# Each part of the path must also be valid in the path of a Go module.
FORM = re.compile(r"https://[a-z0-9][a-z0-9-]*(\.[a-z0-9-]+)+(/[A-Za-z0-9_]([A-Za-z0-9._-]*[A-Za-z0-9_-])?)+")
# These files have to keep the earlier paths of the Go modules.
KEPT = {"CHANGELOG.md", "packaging/address.py", "tests/root/packages/address.sh"}

NPM = ('  "license": .*', '  "repository": "git+URL.git",')
# For each manifest: a pattern for the line that the address goes below, and the lines to put there.
FIELDS = {
    "Cargo.toml": ("license = .*", 'repository = "URL"'),
    "deploy/helm/kunci/Chart.yaml": ("name: .*", "home: URL"),
    "package.json": NPM,
    "sdk/java/pom.xml": ("  <description>.*", "  <url>URL</url>\n  <scm>\n    <url>URL</url>\n  </scm>"),
    "sdk/python/pyproject.toml": ("license-files = .*", 'urls.Repository = "URL"'),
    "sdk/typescript/package.json": NPM,
}
CRATE_FIELD = (r"license\.workspace = true", "repository.workspace = true")


def with_field(name: str, text: str, address: str) -> str:
    """Replaces the address in a manifest, or adds it. Any other file stays as it is."""
    is_published_crate = name.endswith("/Cargo.toml") and "\npublish = true\n" in text
    if name not in FIELDS and not is_published_crate:
        return text
    below, template = FIELDS.get(name, CRATE_FIELD)
    lines = template.replace("URL", address)
    for pattern, replacement in [(re.escape(template).replace("URL", ".*"), lines), (below, rf"\g<0>\n{lines}")]:
        text, count = re.subn(f"^{pattern}$", replacement, text, count=1, flags=re.MULTILINE)
        if count:
            return text
    sys.exit(f"error: {name} has no line like `{below}`, below which the address goes: correct packaging/address.py")


def go_replacements(old: str, address: str) -> dict[str, str]:
    """Go finds a module by its directory in the repository. Capitals would need escapes in the file names of a module proxy."""
    new = f"{address.removeprefix('https://').lower()}/sdk/go"
    return {
        old: new,
        old.replace(".", r"\."): new.replace(".", r"\."),
        # The others occur only until the first address is set.
        "kunci.example/kunci-kubernetes": f"{new}/kubernetes",
        "kunci.example/kunci-{client,kubernetes}": f"{new}{{,/kubernetes}}",
        'GONOSUMDB="kunci.example,': f'GONOSUMDB="{new},',
        "{,cache/download/}kunci.example;": f"{{,cache/download/}}{new}{{,@*}};",
        "The module has no public address. Run": f"`go get {new}` installs the module.\nTo install it from a clone instead, run",
    }


def changed_files(address: str) -> dict[Path, str]:
    [module] = re.findall(r"^module (\S+)", (REPO / "sdk/go/go.mod").read_text(encoding="utf-8"), re.MULTILINE)
    replacements = go_replacements(module, address)
    pattern = re.compile("|".join(map(re.escape, replacements)))
    listed = subprocess.check_output(["git", "grep", "-I", "-l", "-z", "--untracked", "-e", ""], cwd=REPO, text=True)
    changed = {}
    for name in sorted(set(listed.split("\0")[:-1]) - KEPT):
        old = (REPO / name).read_bytes().decode(errors="surrogateescape")
        new = with_field(name, pattern.sub(lambda found: replacements[found[0]], old), address)
        if new != old:
            changed[REPO / name] = new
    return changed


def main(given: str) -> None:
    address = given.removesuffix("/").removesuffix(".git")
    if not FORM.fullmatch(address):
        sys.exit(f"error: found '{given}', expected the repository's address as https://HOST/OWNER/REPOSITORY, without a user or a port")
    if not shutil.which("gofmt"):
        sys.exit("error: gofmt isn't on the PATH, and it has to sort the changed imports: install Go")
    changed = changed_files(address)
    for file, text in changed.items():
        file.write_bytes(text.encode(errors="surrogateescape"))
    if go_files := [file for file in changed if file.suffix == ".go"]:
        subprocess.run(["gofmt", "-w", *go_files], check=True)
    print(f"the address is {address}; files changed: {len(changed)}")


if __name__ == "__main__":
    main(sys.argv[1])
