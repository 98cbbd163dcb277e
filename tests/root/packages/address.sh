# shellcheck shell=bash source-path=SCRIPTDIR
# Sets the public address in a copy of the checkout, changes it, and reads it back from the manifests and the packages.
# shellcheck source=common.sh
source "$REPO/tests/root/packages/common.sh"

mkdir "$SANDBOX/copy"
git -C "$REPO" ls-files -z --cached --others --exclude-standard |
    tar --create --directory "$REPO" --ignore-failed-read --null --files-from=- | tar --extract --directory "$SANDBOX/copy"
cd "$SANDBOX/copy" || exit
git init --quiet
git -c core.compression=0 add .
set_address() { python3 packaging/address.py "$1"; }

echo "what isn't a repository's address changes nothing"
for wrong in '' git.example.org/a/b http://git.example.org/a/b git@git.example.org:a/b https://me@git.example.org/a/b \
    https://git.example.org{,:8443/a/b,/a/../b,/a//b,'/a/b c','/a/b?c','/a/"b'}; do
    fails_with "expected the repository's address" set_address "$wrong"
done
git diff --exit-code

echo "a second address leaves nothing of the first, or of the placeholder"
url=https://git.example.org/Some-Team/locks.v2 module=git.example.org/some-team/locks.v2/sdk/go
set_address https://z.example.org/first-owner/kunci
set_address "$url.git"
! git grep -E 'first-owner|kunci\\?\.example(/kunci-|[,;])|module has no public' -- \
    ':!CHANGELOG.md' ':!packaging/address.py' ':!tests/root/packages/address.sh' || fail "these lines have an earlier address"
is "$(set_address "$url/")" "the address is $url; files changed: 0"

echo "the manifests have it"
is "$(cargo metadata --no-deps --offline --format-version 1 | jq -r '.packages[] | select(.publish == null).repository' | uniq)" "$url"
is "$(jq -r .repository package.json sdk/typescript/package.json | uniq)" "git+$url.git"
grep -qxF "home: $url" deploy/helm/kunci/Chart.yaml
python3 - "$url" <<'END'
import pathlib, sys, tomllib, xml.etree.ElementTree
pom = xml.etree.ElementTree.parse("sdk/java/pom.xml")
project = tomllib.loads(pathlib.Path("sdk/python/pyproject.toml").read_text())["project"]
assert pom.findtext("{*}url") == pom.findtext("{*}scm/{*}url") == project["urls"]["Repository"] == sys.argv[1]
END

echo "the packages have it"
stage_stand_in
export SOURCE_DATE_EPOCH=0
for script in deb image; do "packaging/$script" "$SANDBOX/programs" out 1.0.0; done
for script in wheels npm; do python3 "packaging/$script.py" "$SANDBOX/programs" out 1.0.0; done
is "$(dpkg-deb --field out/*.deb Homepage)" "$url"
grep -qF "\"org.opencontainers.image.source\": \"$url\"" out/*-image.tar
python3 -m wheel unpack out/python/*.whl
grep -qxF "Project-URL: Repository, $url" kunci_cli-*/*.dist-info/METADATA
is "$(tar -xzOf out/npm/kunci-cli-1.0.0.tgz package/package.json | jq -r .repository)" "git+$url.git"

echo "the Go module is formatted, and installs under its new path by its README's command"
export GOMODCACHE=$SANDBOX/modules GOPROXY=off GOTOOLCHAIN=local GODEBUG=goindex=0 GOFLAGS='-race -buildvcs=false'
is "$(gofmt -l sdk/go)" ""
is "$(go -C sdk/go/kubernetes list -m)" "$module/kubernetes"
sdk/go/pack.sh
mkdir project
cd project || exit
go mod init example
../sdk/go/dev/readme/install.sh ../sdk/go/README.md KUNCI_DIST
go build "$module" "$module/kuncitest"
