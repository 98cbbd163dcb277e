# What can be checked without running a node: signatures, lintian, twine, the SBOM, and that the commands of the pages are run.
source "$REPO/tests/root/packages/common.sh"

cd "$PACKAGES"
# The page names a file for x86-64.
! has_platform linux-x86_64 || page "Check the files"
twine check --strict python/*.whl

# check_linux PLATFORM ARCHITECTURE PROGRAM
check_linux() {
    local program=$3 binutils=${1#linux-}-linux-gnu main
    TMPDIR=$SANDBOX lintian --allow-root --fail-on error,warning ./*_"$2".deb
    dpkg-deb --fsys-tarfile ./*_"$2".deb | tar -xO ./usr/bin/kunci | cmp - "$program"
    [[ $(readelf --program-headers --dynamic "$program") != *@(INTERP|NEEDED)* ]] || fail "the program isn't static"
    tar -xzf ./*-"$1"-symbols.tar.gz -C "${program%/*}"
    main=$("$binutils-nm" "$program.debug" | awk '$3 ~ /5kunci4main/ && !found++ { print $1 }')
    [[ $("$binutils-addr2line" --exe "$program" "$main") == /@(kunci|rustc)/*.rs:[1-9]* ]] ||
        fail "the symbols beside the program aren't found"
}

for platform in linux-x86_64 linux-aarch64 macos-aarch64; do
    has_platform "$platform" || continue
    echo "$platform has the program that its SBOM describes"
    archived_program "$platform" >"$SANDBOX/kunci"
    python3 "$REPO/tests/root/packages/sbom.py" ./*-"$platform".cdx.json "$SANDBOX/kunci"
    case $platform in
    linux-x86_64)
        check_linux "$platform" amd64 "$SANDBOX/kunci"
        grep -q '__llvm_libc.*6memcmp' <(nm "$SANDBOX/kunci.debug") || fail "the program has musl's slow memcmp"
        ;;
    linux-aarch64) check_linux "$platform" arm64 "$SANDBOX/kunci" ;;
    macos-aarch64) python3 "$REPO/tests/root/packages/macho.py" "$SANDBOX/kunci" ;;
    esac
done

cd "$REPO"
awk '/^#+ / { heading = substr($0, index($0, " ") + 1) } /^```console/ { print FILENAME, heading }' docs/{install,kubernetes,secure-cluster}.md |
    while read -r file heading; do
        grep -qF "page \"$heading\"" tests/root/packages/*.sh || fail "no scenario runs the commands below '$heading' of $file"
    done
