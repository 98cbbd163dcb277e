# shellcheck shell=bash source-path=SCRIPTDIR
# The image alone, in a registry and with the compose file. podman is the engine.
# shellcheck source=machine.sh
source "$REPO/tests/root/packages/machine.sh"

export DOCKER_HOST=unix:///run/podman.sock BUILDAH_FORMAT=docker
docker() { if [[ $1 == compose ]]; then docker-compose "${@:2}"; else podman "$@"; fi; }
podman system service --time 0 "$DOCKER_HOST" &
eventually podman --url "$DOCKER_HOST" version
image=$(kunci -V | tr ' ' :) program=/usr/local/bin/kunci

page "Build the image"
is_in_image "$image" "$program"
podman rmi --all --force

echo "a reader that knows only Docker's archives gets the image for x86-64"
podman pull --quiet "docker-archive:$(echo ./*-image.tar)"
is_in_image "$image" "$program"
podman rmi --all --force

printf '[[registry]]\nlocation = "localhost:5000"\ninsecure = true\n' >/etc/containers/registries.conf
crane registry serve --address 127.0.0.1:5000 2>"$SANDBOX/registry.log" &
eventually crane catalog localhost:5000
page "Push the image"
crane validate --remote "localhost:5000/$image"
is "$(crane manifest "localhost:5000/$image" | jq -r '.. | .mediaType? // empty' | cut -d. -f2 | uniq)" docker
for deb in "$PACKAGES"/*.deb; do
    architecture=$(dpkg-deb --field "$deb" Architecture)
    config=$(crane config --platform "linux/$architecture" "localhost:5000/$image")
    is "$(jq -r '"\(.architecture) \(.config.Healthcheck.Test[-1])"' <<<"$config")" "$architecture ready"
done

page "Containers"
is "$(podman container inspect --format '{{.State.ExitCode}}' kunci)" 0
is_in_image "$image" "$program"

echo "a job's image gets the program"
# No registry has that image's base here.
podman build --quiet --pull-never --from scratch --tag job "$REPO/deploy/kubernetes/job"
is_in_image job "$program"

# With the longest election timeout, the cluster keeps its leader on a slow machine.
sed -i 's/^ *KUNCI_TLS_CERT: .*/&\n    KUNCI_ELECTION_TIMEOUT_MS: 2000/' kunci-*/deploy/container/compose.yaml
page "Three nodes with compose"

echo "the cluster comes back from its volumes, with healthy nodes and larger tokens"
docker compose up --detach
before=$(token)
docker compose down
docker compose up --detach
(($(token) > before))
for node in kunci-{1,2,3}; do eventually is_healthy "$(docker compose ps --quiet "$node")"; done
[[ $(docker compose run --rm cli cluster status --json) =~ \"nextNodeId\":\ ?4 ]]

echo "nobody gets in without a token"
unset KUNCI_ACCESS_TOKEN_FILE
[[ $(kunci acquire anything --owner me --json || true) == *unauthenticated* ]]
