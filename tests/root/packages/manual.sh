# shellcheck shell=bash source-path=SCRIPTDIR
# Each package has the pages of the manual that its messages and alerts name, where docs/install.md says.
# shellcheck source=common.sh
source "$REPO/tests/root/packages/common.sh"
cd "$SANDBOX" || exit
stage_stand_in
version=$("$PROGRAM" -V | cut -d' ' -f2)
for script in archive deb image; do "$REPO/packaging/$script" programs out "$version"; done
for script in wheels npm; do python3 "$REPO/packaging/$script.py" programs out "$version"; done
"$REPO/packaging/chart" out "$version"

# has_pages DIRECTORY SOURCE…     The directory has every page that these files name.
has_pages() {
    local pages page
    pages=$(grep -rahoP '(?<![\w/])docs/[a-z/-]+\.md' "${@:2}" | sort -u)
    [[ $pages == *docs/on-call.md* ]] || fail "${*:2} don't name docs/on-call.md"
    for page in $pages; do cmp "$REPO/$page" "$1/$page"; done
}

mkdir archive image npm chart
dpkg-deb --extract out/*.deb deb
tar -xzf out/*-linux-*.tar.gz -C archive --strip-components 1
tar -xOf out/*-image.tar "$(tar -xOf out/*-image.tar manifest.json | jq -r '.[0].Layers[0]')" >layer
tar -xf layer -C image
python3 -m pip --isolated install --quiet --no-index --ignore-installed --target wheel out/python/*.whl
tar -xzf "out/npm/kunci-cli-$version.tgz" -C npm
for directory in {deb/usr,image/usr,archive,wheel}/share/doc/kunci npm/package; do
    has_pages "$directory" "$REPO"/crates/*/src "$REPO/deploy/prometheus"
    is "$(find "$directory" -type d ! -perm -055 -o ! -perm -044)" ""
done
tar -xzf out/*-chart.tgz -C chart
has_pages chart/kunci chart/kunci/files
