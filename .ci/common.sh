# shellcheck shell=bash
# Shared by .ci/run and .ci/soak, which source it from the repository's root.

# Each crate is compiled only once here, so the records for a later compilation would be wasted.
export CARGO_INCREMENTAL=0
# All seeds and the heavy loads, which need an optimized build.
export RAFT_TEST_FULL=1 CARGO_PROFILE_TEST_OPT_LEVEL=1

section() { printf '\n==== %s (at %d s) ====\n' "$*" "$SECONDS"; }

as_root() { if [[ $(id -u) == 0 ]]; then "$@"; else sudo "$@"; fi; }

# Prints those of the given Debian packages that are not installed.
missing_packages() {
    local package
    for package in "$@"; do
        dpkg-query --show --showformat '${Status}' "$package" 2>/dev/null |
            grep -q 'ok installed' || echo "$package"
    done
}

install_packages() {
    local missing
    missing=$(missing_packages "$@")
    [[ -n $missing ]] || return 0
    as_root apt-get update
    # shellcheck disable=SC2086 # one word per package
    as_root apt-get install --yes --no-install-recommends $missing
}
