# shellcheck shell=bash source-path=SCRIPTDIR
# For each platform, pip and npm choose the package that has the program of that platform's archive, and its licences.
# shellcheck source=user.sh
source "$REPO/tests/root/packages/user.sh"

# check_program PLATFORM PROGRAM LICENCES
check_program() {
    local file
    archived_program "$1" | cmp - "$2"
    [[ -x $2 ]] || fail "$2 isn't executable"
    for file in "$3"/{LICENSE-APACHE,LICENSE-MIT,THIRD-PARTY.txt}; do [[ -s $file ]] || fail "$file is missing"; done
}
pip_install() { python3 -m pip --isolated install --quiet --no-index --find-links "$RELEASE/python" --no-deps --target chosen --platform "$1" kunci-cli; }

export npm_config_offline=true npm_config_cache=/run/tmp
npm install --package-lock-only --save-optional "$RELEASE"/npm/kunci-cli-*.tgz
while read -r platform os cpu tags; do
    has_platform "$platform" || continue
    for tag in $tags; do
        pip_install "$tag"
        check_program "$platform" chosen/bin/kunci chosen/kunci_cli-*.dist-info/licenses
        rm -r chosen
    done
    npm ci --os "$os" --cpu "$cpu"
    package=node_modules/kunci-cli-$os-$cpu
    is "$(echo node_modules/kunci-cli-*)" "$package"
    jq --exit-status --arg name "${package#*/}" '.optionalDependencies[$name] == .version' node_modules/kunci-cli/package.json
    check_program "$platform" "$package/bin/kunci" "$package"
done <<'END'
linux-x86_64 linux x64 manylinux2014_x86_64 musllinux_1_1_x86_64
linux-aarch64 linux arm64 manylinux_2_17_aarch64 musllinux_1_1_aarch64
macos-aarch64 darwin arm64 macosx_14_0_arm64
END
for tag in macosx_12_0_arm64 macosx_14_0_x86_64; do fails_with "No matching distribution" pip_install "$tag"; done
