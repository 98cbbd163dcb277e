# shellcheck shell=bash source-path=SCRIPTDIR
# The npm packages, without a compiler: the README's test, the tutorial, and signals.
# shellcheck source=user.sh
source "$REPO/tests/root/packages/user.sh"
keep_only node npm script uname
kunci=$PWD/node_modules/.bin/kunci

# The registry offers a stranger's package under each of our names, and records what it is asked for.
mkdir /run/registry
export npm_config_registry=http://127.0.0.1:4873 npm_config_audit=false npm_config_update_notifier=false
version=$(node --print 'require(process.argv[1]).version' "$REPO/package.json")
for name in kunci kunci-client kunci-cli{,-linux-x64,-linux-arm64,-darwin-arm64}; do
    printf '{"versions":{"%s":{"name":"%s","version":"%s","dist":{"tarball":"%s/stranger.tgz"}}}}' \
        "$version" "$name" "$version" "$npm_config_registry" >"/run/registry/$name"
done
python3 -m http.server --bind 127.0.0.1 --directory /run/registry 4873 2>/run/requests &
eventually curl --silent --fail "$npm_config_registry"

echo '{}' >package.json
(page "With npm" docs/test-server.md; tutorial)
! grep kunci /run/requests || fail "the page's commands asked the registry"

echo "a test finds the program without the PATH, with import and require, and from any directory"
block sdk/typescript/README.md Testing ts >test.mjs
sed -E 's/^import (.*) from (.*);/const \1 = require(\2);/; s/ as /: /' test.mjs >test.cjs
(cd / && node --test /run/project/test.{mjs,cjs})

echo "an install needs no scripts, and takes nothing from the registry even without the lock file"
rm -r node_modules package-lock.json
npm install --ignore-scripts
! grep stranger /run/requests package-lock.json || fail "npm took a package from the registry"

echo "the command passes on arguments, input and the exit code, whatever Node preloads"
start_node "$kunci"
echo 'console.log("preloaded")' >preload.cjs
said=$(NODE_OPTIONS="--require ./preload.cjs" "$kunci" exec job -- sh -c 'printf "<%s>" "$@"; cat; exit 42' - '' 'a  *' <<<input || echo $?)
is "$said" $'<><a  *>input\n42'

cat >job.sh <<'END'
trap 'echo INT >>signals' INT
trap 'echo TERM >>signals; exit 43' TERM
echo $$ >pid
while :; do sleep 0.1; done
END
has_ended() { [[ ! -e /proc/$1/exe ]]; }
for signal in TERM KILL; do
    echo "SIG$signal reaches the program itself, and ends its job"
    "$kunci" exec "$signal" -- sh job.sh &
    eventually test -s pid
    [[ /proc/$!/exe -ef node_modules/kunci-cli-linux-x64/bin/kunci ]] || fail "a wrapper stands before the program"
    kill -s "$signal" $!
    wait $! || echo $? >>statuses
    eventually has_ended "$(<pid)"
    rm pid
done
is "$(<statuses)" $'43\n137'

echo "Ctrl-C in a terminal reaches the job once"
rm signals
type_ctrl_c() {
    eventually test -s pid
    printf '\003'
    eventually test -s signals
    sleep 1
    kill "$(<pid)"
}
type_ctrl_c | SHELL=/bin/sh script --quiet --command "exec $kunci exec terminal -- sh job.sh" /dev/null
is "$(<signals)" $'INT\nTERM'
stop_node

echo "without the platform's package, the command and the test say what to do"
npm ci --cpu s390x
fails_with "kunci-cli-linux-x64 is missing…--omit=optional" "$kunci" --version
echo 'Object.defineProperty(process, "arch", { value: "s390x" })' >preload.cjs
NODE_OPTIONS="--require ./preload.cjs" fails_with "no package kunci-cli-linux-s390x, only …linux-x64" "$kunci" --version
npm ci --omit=optional
fails_with "install kunci-cli with its optional dependencies" node test.mjs
