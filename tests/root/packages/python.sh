# shellcheck shell=bash source-path=SCRIPTDIR
# The wheels, without a compiler or a registry: the README's test, the tutorial, and the wheel that pip chooses for each platform.
# shellcheck source=user.sh
source "$REPO/tests/root/packages/user.sh"
tools=$(python3 -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
keep_only uname

pip_install() { venv/bin/python -m pip install --quiet --no-index --no-compile --find-links "$RELEASE/python" "$@"; }
activated() { PATH=$PWD/venv/bin:$PATH "$@"; }
run_test() { "$1" -m pytest --quiet test_worker.py; }
block sdk/python/README.md Testing python >test_worker.py
cat >my_app.py <<'END'
import time

def worker(lock):
    while True:
        lock.check()
        time.sleep(0.01)
END
# pip and pytest come from the tools.
python3 -m venv --without-pip venv
echo "$tools" >"$(echo venv/lib/*/site-packages)/tools.pth"

echo "the library alone has no program, and says how to get it"
pip_install kunci-client
fails_with "found no program 'kunci'…kunci-client?testing" run_test venv/bin/python

echo "with the extra, a test needs no activated environment"
activated page "With pip" docs/test-server.md
run_test venv/bin/python
activated tutorial

while read -r platform tag; do
    has_platform "$platform" || continue
    echo "pip chooses $platform for $tag"
    pip_install --target chosen --platform "$tag" --only-binary :all: 'kunci-client[testing]'
    check_program "$platform" "$PWD/chosen/bin/kunci" chosen/kunci_cli-*.dist-info/licenses
    [[ $platform != linux-x86_64 ]] || PYTHONPATH=chosen:$tools run_test python3
    rm -r chosen
done <<'END'
linux-x86_64 manylinux2014_x86_64
linux-x86_64 musllinux_1_1_x86_64
linux-aarch64 manylinux_2_17_aarch64
linux-aarch64 musllinux_1_1_aarch64
macos-aarch64 macosx_14_0_arm64
END
for tag in macosx_12_0_arm64 macosx_14_0_x86_64; do
    fails_with "No matching distribution" pip_install --target chosen --platform "$tag" --only-binary :all: kunci-cli
done
