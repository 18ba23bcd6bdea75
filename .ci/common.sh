# shellcheck shell=bash
# Shared by .ci/run and .ci/soak, which source it from the repository's root.

section() { printf '\n==== %s (at %d s) ====\n' "$*" "$SECONDS"; }

# Installs those of the given Debian packages that are missing.
install_packages() {
    local package missing='' sudo=''
    for package in "$@"; do
        dpkg-query --show --showformat '${Status}' "$package" 2>/dev/null |
            grep -q 'ok installed' || missing+=" $package"
    done
    [[ -n $missing ]] || return 0
    [[ $(id -u) == 0 ]] || sudo=sudo
    $sudo apt-get update
    # shellcheck disable=SC2086 # one word per package
    $sudo apt-get install --yes --no-install-recommends $missing
}
