# The image alone, and the compose file.
source "$REPO/tests/packages/machine.sh"

page "Containers"
page "Three nodes with compose"

echo "the cluster comes back from its volumes, with healthy nodes and larger tokens"
token() { kunci exec tokens --retry-timeout 1m -- printenv KUNCI_FENCING_TOKEN; }
docker compose up --detach
before=$(token)
docker compose down
docker compose up --detach
(($(token) > before))
for node in kunci-{1,2,3}; do eventually docker healthcheck "$node"; done
[[ $(docker compose run --rm cli cluster status --json) =~ \"nextNodeId\":\ ?4 ]]

echo "nobody gets in without a token"
unset KUNCI_ACCESS_TOKEN_FILE
[[ $(kunci acquire anything --owner me --json || true) == *unauthenticated* ]]
