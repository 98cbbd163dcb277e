# shellcheck shell=bash source-path=SCRIPTDIR
# packaging/seal replaces the temporary key's signatures with those of the key in RELEASE_KEY.
# shellcheck source=common.sh
source "$REPO/tests/root/packages/common.sh"
# The path of gpg's socket has to be short.
mount --bind "$SANDBOX" /run
export GNUPGHOME=/run/gnupg TMPDIR=/run
install -d -m 700 "$GNUPGHOME" /run/release/maven
cd /run/release || exit
echo library >maven/library.jar
"$REPO/packaging/seal" . throwaway
gpg --quiet --batch --passphrase '' --quick-generate-key Owner ed25519 sign never
gpg --export Owner >/run/owner.gpg

for wrong in '' "$(gpg --armor --export Owner)"; do
    RELEASE_KEY=$wrong fails_with "RELEASE_KEY has no secret key" "$REPO/packaging/seal" . environment
done
RELEASE_KEY=$(gpg --armor --export-secret-keys Owner) "$REPO/packaging/seal" . environment
for file in SHA256SUMS maven/library.jar; do gpgv --keyring /run/owner.gpg "$file.asc" "$file"; done
cmp kunci-release.gpg /run/owner.gpg
sha256sum --check SHA256SUMS
