# shellcheck shell=bash source-path=SCRIPTDIR
# The wheels, without a compiler or a registry: the README's test and the tutorial.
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

echo "a test finds the program in a directory that pip has filled with --target"
pip_install --target chosen 'kunci-client[testing]'
PYTHONPATH=chosen:$tools run_test python3
