#!/usr/bin/env bash
# Checks the library, and leaves its package, reference and conformance driver in target/sdk/typescript.
# With BUILD_ONLY=1 it runs no test.
set -euo pipefail

sdk=$(cd "$(dirname "$0")" && pwd)
repo=$(cd "$sdk/../.." && pwd)
out=$repo/target/sdk/typescript
KUNCI_BIN=$(realpath "${KUNCI_BIN:-$repo/target/debug/kunci}")
export KUNCI_BIN PATH=$sdk/node_modules/.bin:$PATH

unset KUNCI_{CA_FILE,CERT_FILE,KEY_FILE,ACCESS_TOKEN_FILE,ACCESS_TOKEN}

cd "$sdk"
rm -rf "$out"
mkdir -p "$out"/{dist,project}
npm ci --include=dev --prefer-offline --ignore-scripts || { sleep 5 && npm ci --include=dev --ignore-scripts; }
biome ci --error-on-warnings
typedoc &
docs=$!
tsc
npm pack --loglevel=warn --pack-destination "$out/dist"
wait "$docs"

# The project has the package alone. Its examples find vitest and Node's types in the directory above it.
ln -s "$sdk/node_modules" "$out/node_modules"
echo '{ "private": true, "type": "module" }' | tee "$out/build/package.json" > "$out/project/package.json"
npm install --offline --no-audit --no-fund --prefix "$out/project" "$out"/dist/*.tgz
cp -R "$out"/build/{conformance,examples} "$out/project"
cat > "$out/driver" << 'END'
#!/bin/sh
exec node "$(dirname "$0")/project/conformance/driver.js" "$@"
END
chmod +x "$out/driver"
[[ -z ${BUILD_ONLY:-} ]] || exit 0

# Several tests provoke warnings, and check them.
node --no-warnings --test --test-timeout=300000 --test-concurrency=3 --test-reporter=spec "$out"/build/test/*.test.js
