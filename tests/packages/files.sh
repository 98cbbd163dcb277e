# What can be checked without running a node: signatures, lintian, the SBOM, and that the page and the scripts are in order.
source "$REPO/tests/packages/common.sh"

cd "$PACKAGES"
page "Check the files"
TMPDIR=$SANDBOX lintian --allow-root --fail-on error,warning ./*.deb
python3 "$REPO/tests/packages/schemas.py" sbom ./*.cdx.json
# A real reader of images takes the archive, and builds a job's image with it. No registry has that one's base here.
images() { TMPDIR=$SANDBOX buildah --root "$SANDBOX/storage" --runroot "$SANDBOX/run" --storage-driver vfs "$@"; }
images pull --quiet docker-archive:"$(echo ./*-image.tar)"
images build --quiet --isolation chroot --pull-never --from scratch --output "$SANDBOX/job" "$REPO/deploy/kubernetes/job"

# Every form has the program that the SBOM describes.
digest=$(python3 -c 'import json, sys; print(json.load(sys.stdin)["metadata"]["component"]["hashes"][0]["content"])' <./*.cdx.json)
is "$(dpkg-deb --fsys-tarfile ./*.deb | tar -xO ./usr/bin/kunci | sha256sum)" "$digest  -"
is "$(tar -xzOf ./*-image-tree.tar.gz usr/bin/kunci | sha256sum)" "$digest  -"
is "$(tar -xzOf ./*-x86_64.tar.gz --wildcards '*/bin/kunci' | sha256sum)" "$digest  -"
is "$(sha256sum <"$SANDBOX/job/usr/bin/kunci")" "$digest  -"
if [[ -n ${FOR_RELEASE:-} ]]; then
    tar -xzf ./*-image-tree.tar.gz -C "$SANDBOX" usr/bin/kunci
    tar -xzf ./*-symbols.tar.gz -C "$SANDBOX/usr/bin"
    program=$SANDBOX/usr/bin/kunci
    [[ $(readelf --program-headers --dynamic "$program") != *@(INTERP|NEEDED)* ]] || fail "the program isn't static"
    main=$(nm "$program.debug" | awk '$3 ~ /5kunci4main/ && !found++ { print $1 }')
    [[ $(addr2line --exe "$program" "$main") == /@(kunci|rustc)/*.rs:[1-9]* ]] || fail "the symbols beside the program aren't found"
fi

cd "$REPO"
awk '/^#+ / { heading = substr($0, index($0, " ") + 1) } /^```console/ { print heading }' docs/install.md | while read -r heading; do
    grep -qF "page \"$heading\"" tests/packages/*.sh || fail "no scenario runs the commands below '$heading' of docs/install.md"
done
ruff=(--no-cache --config tests/packages/ruff.toml packaging tests/packages tests/packages/stand-ins/{docker,kubectl})
ruff format --check "${ruff[@]}"
ruff check "${ruff[@]}"
