#!/usr/bin/env bash
# Runs conformance scenarios with one library on a Windows runtime under Wine: `windows.sh LANGUAGE`. The nodes run on Linux.
# It needs x86-64, Debian's Wine and binutils, micromamba, and what that library's check.sh has built. Further arguments, such as
# `--only TLS`, replace the usual scenarios.
set -euo pipefail
language=${1:-}
KUNCI_BIN=$(realpath "${KUNCI_BIN:-$(dirname "$0")/../target/debug/kunci}")
cd "$(dirname "$0")/.."
built=target/sdk/$language
out=target/sdk/windows
runtime=$out/$language

fail() { echo "$1" >&2 && exit 1; }
[[ $language =~ ^(python|typescript|go|java)$ ]] || fail "found the language '$language': expected python, typescript, go or java"
[[ $(uname -m) == x86_64 ]] || { echo "skipped the Windows tests: Wine runs their programs only on x86-64" && exit; }
[[ -x $built/driver ]] || fail "found no $built/driver: run sdk/$language/check.sh first"
command -v wine >/dev/null || fail "found no Wine: on Debian, run \`sudo apt-get install wine wine64\`"

shift
(($#)) || set -- --only={'a lock is renewed','the loss is pushed','metadata, lists'}

# Without the overrides, Wine offers to download .NET and a browser, and adds entries to the desktop's menu.
export KUNCI_BIN WINEPREFIX=$PWD/$out/wine WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe='
export WINEPATH="$PWD/$runtime;$PWD/$runtime/Library/bin"
mkdir -p "$WINEPREFIX"
# This ends only the processes of that prefix.
trap 'wineserver --kill' EXIT
wineserver --persistent
wine winecfg -v win10 &>"$out/wine.log"

install() { micromamba create --quiet --yes --platform win-64 --prefix "$PWD/$runtime" --channel conda-forge "$@"; }

case $language in
python)
    install python=3.11.16
    "$built/tools/bin/pip" install --quiet --no-compile --upgrade --platform win_amd64 --python-version 3.11 --only-binary :all: \
        --target "$runtime/Lib/site-packages" --constraint sdk/python/requirements-dev.txt gevent "$built"/dist/*.whl
    python=(wine "$runtime/python.exe" -E -X "pycache_prefix=$out/bytecode")
    # The server exits with this script, which holds its standard input.
    coproc server { exec "$KUNCI_BIN" test-server; }
    IFS='"' read -r _ _ _ endpoint _ <&"${server[0]}"
    # Under Wine, Python fails to start if its standard streams are files of Linux. Pipes work.
    : | "${python[@]}" sdk/python/tests/windows_program.py "$endpoint" |& cat
    : | "${python[@]}" sdk/python/tests/windows_program.py "$endpoint" --gevent |& cat
    drivers=("${python[*]} sdk/python/conformance/"driver{,_asyncio}.py)
    ;;
typescript)
    install nodejs=20.20.0
    drivers=("wine $runtime/node.exe --require ./sdk/typescript/dev/wine-pipes.cjs $built/project/conformance/driver.js")
    ;;
go)
    # Go takes random bytes from a library that Wine 8 lacks. This one forwards to an older function with the same arguments.
    echo 'EXPORTS ProcessPrng = advapi32.SystemFunction036' >"$out/random.def"
    ld -m i386pep --shared --entry 0 -o "$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll" "$out/random.def"
    # check.sh leaves this out, because it compiles the standard library once more.
    GOOS=windows go -C sdk/go vet ./...
    GOOS=windows go -C sdk/go/dev build -o "$PWD/$runtime/driver.exe" ./driver
    drivers=("wine $runtime/driver.exe")
    ;;
java)
    install openjdk=17.0.18
    drivers=("wine $runtime/Library/lib/jvm/bin/java.exe -XX:TieredStopAtLevel=1 -cp '$built/dist/*;$built/driver.jar' Driver")
    ;;
esac
cargo xtask conformance scenarios --jobs 3 "$@" "${drivers[@]}"
