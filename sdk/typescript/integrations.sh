#!/usr/bin/env bash
# Tests the package that check.sh has built with node-cron, PostgreSQL, MariaDB, OpenTelemetry, bundlers and test
# runners, and on the oldest supported Node. It needs micromamba, and Debian's PostgreSQL and MariaDB. KUNCI_MYSQL_BIN may
# name a directory with MySQL's mysqld and mysql, which then replace MariaDB.
set -euo pipefail
# It builds no holder, so with BUILD_ONLY=1 it has nothing to do.
[[ -z ${BUILD_ONLY:-} ]] || exit 0

sdk=$(cd "$(dirname "$0")" && pwd)
repo=$(cd "$sdk/../.." && pwd)
out=$repo/target/sdk/typescript
KUNCI_BIN=$(realpath "${KUNCI_BIN:-$repo/target/debug/kunci}")
export KUNCI_BIN PATH=$sdk/node_modules/.bin:$PATH
unset KUNCI_{CA_FILE,CERT_FILE,KEY_FILE,ACCESS_TOKEN_FILE,ACCESS_TOKEN}
tests=(node --test --test-timeout=300000 --test-concurrency=3 --test-reporter=spec)

[[ -x $out/driver ]] || { echo "the package isn't built: run $sdk/check.sh first" >&2 && exit 1; }
rm -rf "$out"/{integrations,oldest-node}
cp -R "$sdk/integrations" "$out"
cp "$sdk/.npmrc" "$out/integrations"
cd "$out/integrations"
npm ci --prefer-offline --ignore-scripts
npm install --no-save --prefer-offline --ignore-scripts "$out"/dist/*.tgz
tsc
# shellcheck disable=SC2016 # The inner shell expands these.
pg_virtualenv -t sh -c '"$KUNCI_BIN" fence postgres install && "$@"' sh "${tests[@]}" test/*.test.js

cd "$sdk"
micromamba create --quiet --yes --prefix "$out/oldest-node" --channel conda-forge nodejs=20.5.1
export NODE_UNDER_TEST=$out/oldest-node/bin/node REPO_UNDER_TEST=$repo
"${tests[@]}" "$out"/build/test/{install,examples,job-exit}.test.js

"$repo/sdk/windows.sh" typescript
