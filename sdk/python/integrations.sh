#!/usr/bin/env bash
# Tests the wheel that check.sh has built with Celery, Django, APScheduler, OpenTelemetry and the drivers of PostgreSQL and MySQL.
# It needs PostgreSQL, MariaDB, redis-server and the program kunci (KUNCI_BIN), and a C compiler and libmariadb-dev for two drivers.
# KUNCI_MYSQL_BIN may name a directory with MySQL's mysqld and mysql instead of MariaDB. The arguments go to pytest.
# With BUILD_ONLY=1 it runs no test.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
repo=$(cd "$here/../.." && pwd)
out=$repo/target/sdk/python
KUNCI_BIN=$(realpath "${KUNCI_BIN:-$repo/target/debug/kunci}")
export KUNCI_BIN MYPY_CACHE_DIR=$out/cache/mypy-integrations PYTHONPYCACHEPREFIX=$out/cache/bytecode PIP_DISABLE_PIP_VERSION_CHECK=1
unset PYTHONPATH PYTHONDONTWRITEBYTECODE KUNCI_PROJECT_PYTHON
cd "$here"

[[ -d $out/dist ]] || { echo "found no wheel in $out/dist: run check.sh first" >&2 && exit 1; }
python=$out/integrations/bin/python
"$out/tools/bin/python" -m venv --without-pip "$out/integrations"
install() { "$out/tools/bin/pip" --python "$python" install --quiet --no-deps --no-compile "$@"; }
install --requirement requirements-integrations.txt || { sleep 20 && install --requirement requirements-integrations.txt; }
install --no-index --force-reinstall "$out"/dist/*.whl

# The holder of tests/root/holders/celery.toml. Its line goes into a variable, which a worker keeps when it restarts itself.
printf '#!/usr/bin/env bash\nread -r HOLD\nHOLD=$HOLD PYTHONPYCACHEPREFIX=%q PYTHONPATH=%q exec %q -m celery --quiet --app celery_holder worker --concurrency 1\n' \
    "$PYTHONPYCACHEPREFIX" "$here/integrations:$here/conformance" "$python" >"$out/celery-holder"
chmod +x "$out/celery-holder"
[[ -z ${BUILD_ONLY:-} ]] || exit 0

# Celery and Django have no types.
MYPYPATH=tests:conformance "$python" -m mypy --allow-untyped-decorators --allow-subclassing-any --no-warn-unused-configs \
    integrations examples/integrations/*.py
"$python" -m pytest --quiet -p no:cacheprovider integrations "$@"

(($#)) || "$repo/sdk/windows.sh" python
