#!/usr/bin/env bash
# Checks the Python library, and leaves its wheel, reference and conformance drivers in target/sdk/python.
# It needs Python 3.11 or later (PYTHON, or python3), git and the program kunci (KUNCI_BIN).
# With BUILD_ONLY=1 it runs no test.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
repo=$(cd "$here/../.." && pwd)
out=$repo/target/sdk/python
KUNCI_BIN=$(realpath "${KUNCI_BIN:-$repo/target/debug/kunci}")
export KUNCI_BIN RUFF_CACHE_DIR=$out/cache/ruff MYPY_CACHE_DIR=$out/cache/mypy PIP_DISABLE_PIP_VERSION_CHECK=1
# The tests start many interpreters, which share their bytecode outside the tree.
export PYTHONPYCACHEPREFIX=$out/cache/bytecode
unset PYTHONPATH PYTHONDONTWRITEBYTECODE
cd "$here"

tools=$out/tools/bin
[[ -x $tools/pip ]] || "${PYTHON:-python3}" -m venv "$out/tools"
install_tools() { "$tools/pip" install --quiet --no-deps --no-compile --requirement requirements-dev.txt; }
install_tools || { sleep 5 && install_tools; } || { sleep 20 && install_tools; }

rm -rf "$out"/{dist,docs,project}
"$tools/pip" wheel --quiet --no-index --no-build-isolation --wheel-dir "$out/dist" .
"$tools/pip" install --quiet --no-index --force-reinstall "$out"/dist/*.whl
"$tools/python" -m venv --without-pip "$out/project"
"$tools/pip" --python "$out/project/bin/python" install --quiet --no-index "$out"/dist/*.whl

"$tools/python" reference.py "$out/docs"

for driver in driver driver-asyncio; do
    printf '#!/usr/bin/env bash\nexec %q -B -E %q\n' "$out/project/bin/python" "$here/conformance/${driver/-/_}.py" >"$out/$driver"
    chmod +x "$out/$driver"
done
[[ -z ${BUILD_ONLY:-} ]] || exit 0

"$tools/ruff" format --check --config pyproject.toml .
"$tools/ruff" check --config pyproject.toml .
"$tools/mypy"
"$tools/mypy" --platform win32 --cache-dir "$MYPY_CACHE_DIR-windows" src

# The README's examples run in the project, which has nothing but the wheel.
run_tests() { KUNCI_PROJECT_PYTHON=$out/project/bin/python "$tools/python" -m pytest --quiet -p no:cacheprovider "$@"; }
# Most tests wait more than they compute, so the slowest files run beside the others.
slow=(tests/test_{cells,install,watch}.py)
run_tests "${slow[@]}" &
status=0
run_tests "${slow[@]/#/--ignore=}" || status=$?
wait $!
((status == 0))
