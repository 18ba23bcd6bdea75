# shellcheck shell=bash
# What the sections share: the test build, the installation of packages, and selecting tests.

target=$(realpath --canonicalize-missing -- "${CARGO_TARGET_DIR:-target}")
# Each crate is usually compiled only once here, so the records for a later build would be wasted.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
# All seeds and the heavy loads, which need an optimized build.
export RAFT_TEST_FULL=1 CARGO_PROFILE_TEST_OPT_LEVEL=1
# Real-process tests mostly wait, so even two cores can run four of them.
export RUST_TEST_THREADS=${RUST_TEST_THREADS:-$(($(nproc) > 4 ? $(nproc) : 4))}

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

use_test_build() {
    cargo test --test rdb --no-run
    export RAFT_CLUSTER_BINARY=$target/debug/raft-server
}

use_release_build() {
    env -u RAFT_TEST_FULL cargo build --locked --release
    export RAFT_CLUSTER_BINARY=$target/release/raft-server
}

# For tests that compute for so long that a build of their own saves time.
optimized_tests() {
    cargo test --profile lab --config profile.lab.package.raft-server.overflow-checks=true "$@"
}

cluster_tests() { check cargo test --test cluster -- "$@"; }

# Runs the ignored tests whose reason starts with WORD. The harness prints a reason only when it
# skips the test, so the tests are first run without --ignored.
ignored_tests() { # ignored_tests WORD 'CARGO OPTIONS' [FILTER]...
    local test names
    read -r -a test <<<"cargo test --no-fail-fast $2 --"
    names=$("${test[@]}" --list --ignored "${@:3}" | sed -n 's/: test$//p')
    names=$(xargs -r "${test[@]}" --exact <<<"$names" |
        sed -n "s/^test \([^ ]*\) \.\.\. ignored, $1: .*/\1/p")
    [[ -n $names ]] || { echo "no test is ignored with the reason $1"; return 1; }
    check xargs "${test[@]}" --ignored --exact <<<"$names"
}
