# shellcheck shell=bash
# One function for each section in the table of .ci/common.sh. Each can run alone.
set -euo pipefail
source .ci/support.sh

# ---- lint ----

run_lint_format() {
    check cargo fmt --all --check
    # Cargo does not know these files.
    check rustfmt --check --edition 2024 tests/course/*.rs \
        src/lab/course/scratch/handout/server.rs tests/external/failures/programs/rust/main.rs
}

# These files of the first release are older than the linters.
UNLINTED=(
    ':!tests/clients/'{cases_{keys,multi,protocol,strings},differences,expect,longer}.py
    ':!tests/clients/'{redis_{benchmark,cli,py},report,resp,suite}.py
    ':!tests/clients/node/'{ioredis,node_redis,report}.js
)

run_lint_scripts() {
    local python=$target/linters/bin modules=$target/clients/node/node_modules files
    local skeleton=src/lab/course/scratch/handout/server.go
    install_packages shellcheck rubocop python3-venv redis-tools openssl golang-go
    [[ -x $python/pip ]] || python3 -m venv "$target/linters"
    "$python/pip" install --quiet --disable-pip-version-check ruff==0.17.9 mypy==2.5.0 redis==8.2.1
    tests/clients/run --install --only ioredis

    mapfile -t files < <({ git ls-files '*.sh'; git grep -l '^#!/.*sh$'; } | sort -u)
    check shellcheck --severity=warning --external-sources "${files[@]}"

    mapfile -t files < <(git ls-files '*.py' "${UNLINTED[@]}")
    check "$python/ruff" check --no-cache --line-length 100 --select E,F,W,B,UP "${files[@]}"
    check "$python/ruff" format --no-cache --line-length 100 --check "${files[@]}"
    # The programs for users must run on the Python 3.9 of macOS.
    check "$python/ruff" check --no-cache --target-version py39 --select FA102 src
    mapfile -t files < <(git ls-files 'src/*.py' ':!src/docs/recipes')
    check "$python/mypy" --cache-dir "$target/mypy/strict" --strict "${files[@]}"
    # redis-py has no annotations for execute_command.
    check "$python/mypy" --cache-dir "$target/mypy/recipes" --strict --allow-untyped-calls \
        src/docs/recipes/*.py

    check diff <(gofmt "$skeleton") "$skeleton"
    GOCACHE=$target/go check go vet "$skeleton"

    check rubocop --cache false --disable-pending-cops tests

    check tests/external/browser/run --lint
    mapfile -t files < <(git ls-files '*.js' "${UNLINTED[@]}" ':!src/dashboard/web' \
        ':!tests/external/browser')
    NODE_PATH=$modules check "$modules/.bin/eslint" --config tests/clients/node/eslint.config.js \
        "${files[@]}"
}

run_lint_clippy() {
    clippy() { check cargo clippy --keep-going "$@" -- -D warnings; }
    # With the profile of the tests, build scripts and macros are compiled only once.
    clippy --profile test --all-targets
    clippy --profile test --lib --bins --test lab --test tidy --features lab
    clippy --profile mini --package raft-mini --package core-tests --all-targets
    clippy --locked --manifest-path tests/external/failures/programs/rust/Cargo.toml \
        --examples --target-dir "$target/failures/rust"
    # The grader compiles without the server, as in an exercise.
    check rustc --edition 2024 --allow unused --emit metadata --out-dir "$target" \
        tests/course/grade.rs
}

run_lint_docs() {
    RUSTDOCFLAGS="-D warnings" check cargo doc --profile test --no-deps --document-private-items
    RUSTDOCFLAGS="-D warnings" check cargo doc --profile mini --no-deps --package raft-mini
}

run_lint_tidy() { cargo test --test tidy; }

# ---- test ----

run_test_build() { cargo test --no-run; }

run_test_cargo() { cargo test --no-fail-fast; }

run_test_threads() {
    RAFT_TEST_FAST_PATHS=false cluster_tests connections:: drivers:: failover:: feeds:: \
        pipelines:: shutdown:: types::blocking:: types::pubsub:: --skip security::
}

run_test_pollers() {
    RAFT_TEST_CLIENT_THREADS=4 cluster_tests connections:: drivers:: pipelines:: feeds:: \
        tracking:: many_clients:: types::blocking:: types::redelivery:: types::pubsub::
}

# With TMPDIR set, the servers write to a real disk.
run_test_tls() {
    TMPDIR=${TMPDIR:-/tmp} RAFT_TEST_SECURE=true cluster_tests failover:: membership:: shutdown::
}

# ---- external ----

install_client_packages() {
    install_packages redis-tools redis-server openssl python3-venv ruby-sidekiq haproxy iproute2 \
        nftables procps util-linux
}

# Runs a Python program below tests/external on the test build.
external() {
    install_client_packages
    use_test_build
    check python3 -B "tests/external/$1" "${@:2}"
}

run_external_tools() {
    install_packages prometheus haproxy nutcracker systemd procps python3-yaml openssl redis-server
    ignored_tests tools '--test cluster --test rdb'
}

run_external_clients() {
    external applications/run.py
    check tests/clients/run
    external failures/slow_start.py
}

run_external_redis() {
    external redis/differential.py
    external redis/differential.py --valkey
    external redis/ordering.py
    external redis/importing.py
    external redis/following.py
    external redis/lookalikes.py
    external redis/sharing.py
    external redis/dump.py
    external redis/ports.py
    external redis/released_loads.py --known
}

run_external_failures() { external failures/run.py; }

run_external_scratch() {
    use_test_build
    python3 -B tests/course/scratch/run.py Quick
}

run_external_browser() {
    install_packages chromium fonts-dejavu-core
    use_test_build
    tests/external/browser/run
}

# ---- soak ----

# A search for a new seed takes a quarter of the time in this build.
run_mutants() { optimized_tests --features lab --test lab -- --nocapture; }

sim_seeds=${SIM_SEEDS:-1500}
simulate() { RAFT_TEST_WIDE=1 SIM_SEEDS=$sim_seeds optimized_tests --test sim -- "$@"; }

run_sim_faults() { simulate under_all_faults; }
run_sim_bootstrap() { simulate and_lose_disks; }
run_sim_leases() { simulate with_lease_reads; }
run_sim_other() { simulate --skip under_all_faults --skip and_lose_disks --skip with_lease_reads; }

# These seeds follow those of the tests. The rarest branches need this many.
run_sim_coverage() {
    optimized_tests --test sim --no-run
    "$target/lab/raft-server" sim --coverage --threads "$(nproc)" --seeds 2000 \
        --seed $((${SIM_FIRST:-0} + sim_seeds))
}

# Tests always unwind, so this needs a build of its own.
run_abort() {
    local directory=$target/with-abort binary seeds status page output
    cargo build --quiet --profile quick --target-dir "$directory"
    binary=$directory/quick/raft-server
    for seeds in 1 20; do
        status=0
        page=$directory/replay-$seeds.html
        output=$("$binary" sim --seed 7 --seeds "$seeds" --threads 2 --break-at 900 \
            --html "$page") || status=$?
        if [[ $status != 1 ]]; then
            echo "the simulator exited with $status, not 1, after a broken assertion"
            exit 1
        fi
        # The assertion fails between events, and an event such as a connection takes two steps.
        grep "BROKEN after 90[01] steps" <<<"$output"
        grep "replay: raft-server sim --seed 7 " <<<"$output"
        grep -q '"detail":"an assertion broken on purpose"' "$page"
    done
}

run_wide_raft() { RAFT_TEST_WIDE=1 cargo test --test raft; }
run_wide_storage() { RAFT_TEST_WIDE=1 cargo test --test storage; }

run_wide_fuzz() {
    RAFT_TEST_WIDE=1 optimized_tests --no-fail-fast --test request_fuzz --test rdb_fuzz
}

run_entries() { RAFT_TEST_WIDE=1 cargo test --lib capped:: -- --nocapture; }

run_faults() {
    local modules=(failover:: compaction:: membership:: shutdown:: coordination::)
    RAFT_TEST_WIDE=1 cluster_tests "${modules[@]}"
    RAFT_TEST_WIDE=1 RAFT_TEST_CLIENT_THREADS=4 cluster_tests "${modules[@]}"
}

run_threads() { RAFT_TEST_FAST_PATHS=false cluster_tests; }

# The slow tests of the memory plan must run one at a time, which `memory-ulimit` does.
run_slow() { RUST_TEST_THREADS=2 ignored_tests slow '--test cluster' --skip memory::plan::; }

run_secure() {
    RAFT_TEST_SECURE=true cluster_tests failover:: membership:: shutdown:: pipelines:: feeds:: \
        compaction:: fault_injection:: full_disk:: data_model:: connections:: identity:: \
        backups::{new_cluster,streams,repeated_restores}:: many_clients:: failed_syncs:: \
        types::redelivery::
}

run_old_builds() {
    local directory=$target/released commit
    read -r commit _ < <(tail -n 1 tests/data/releases.txt)
    [[ ! -x $directory/$commit ]] || return 0
    if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
        echo "the released commit $commit is not in this repository's history."
        echo "If this is a shallow clone, run: git fetch --unshallow"
        exit 1
    fi
    rm -rf -- "$directory/source"
    mkdir -p -- "$directory/source"
    git archive "$commit" | tar -x -C "$directory/source"
    CARGO_PROFILE_DEV_OPT_LEVEL=1 CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 \
        cargo build --locked --manifest-path "$directory/source/Cargo.toml" \
        --target-dir "$directory/build"
    cp -- "$directory/build/debug/raft-server" "$directory/$commit"
    rm -rf -- "$directory/build" "$directory/source"
}

run_upgrade() {
    run_old_builds
    ignored_tests release '--test cluster'
}

run_released() {
    run_old_builds
    external redis/released.py
    external redis/released_loads.py
    external redis/released_distant.py
    external redis/released_hosts.py
}

memory_tests() { cluster_tests --nocapture --test-threads 1 "$@"; }

run_memory_small() {
    RAFT_TEST_SEEDS=6 RAFT_TEST_SECONDS=60 memory_tests random_load::small_servers
}

run_memory_large() {
    RAFT_TEST_SEED=101 RAFT_TEST_SEEDS=2 RAFT_TEST_SECONDS=180 RAFT_TEST_CAP_MIB=2048 \
        memory_tests random_load::small_servers
}

# A cgroup limits resident memory, and a resource limit what is mapped.
run_memory_ulimit() {
    RAFT_TEST_SEED=201 RAFT_TEST_SECONDS=60 RAFT_TEST_CAP_BY=ulimit \
        memory_tests memory::plan:: --include-ignored
}

run_root() {
    install_packages iproute2 util-linux hostname libcap2-bin
    export RUST_TEST_THREADS=2
    ignored_tests root '--test cluster' --skip runbooks::
    RAFT_TEST_SECURE=true ignored_tests root '--test cluster' partitions::
}

run_runbooks() {
    install_packages iproute2 util-linux hostname openssl redis-tools passwd
    RUST_TEST_THREADS=2 ignored_tests root '--test cluster' runbooks::
}

# A machine without Rust, such as a virtual one, can be given a binary.
run_deployment() {
    docker info >/dev/null && docker compose version ||
        { echo "this section needs a running Docker engine, with Compose 2 or later"; exit 1; }
    install_packages redis-tools openssl curl
    [[ -n ${RAFT_CLUSTER_BINARY:-} ]] || use_test_build
    tests/external/docker/run "$RAFT_CLUSTER_BINARY"
}

run_course_exercises() {
    use_test_build
    # This rebuilds the core after each small edit.
    env -u CARGO_INCREMENTAL -u RUST_TEST_THREADS tests/course/run soak
}

run_course_scratch() {
    install_packages default-jre-headless golang-go
    use_test_build
    python3 -B tests/course/scratch/run.py Soak
}

# Each grades about 350 programs. They are two sections, so that an interruption loses less.
grade_batches() {
    use_test_build
    python3 -B tests/course/scratch/run.py "Batches.test_backing_up_$1"
}

run_course_by_entry() { grade_batches by_entry; }
run_course_by_term() { grade_batches by_term; }

run_package() {
    local directory=$target/package version
    version=$(cargo pkgid | sed 's/.*[@#]//')
    rm -rf -- "$directory"
    CARGO_TARGET_DIR=$directory/build cargo install --locked --debug --git "file://$PWD" \
        --root "$directory/from-git"
    "$directory/from-git/bin/raft-server" -V
    cargo package --locked --allow-dirty --no-verify
    (
        cd -- "$directory"
        tar -xzf "raft-server-$version.crate"
        cargo install --locked --debug --target-dir build --root installed \
            --path "raft-server-$version"
        rm -rf -- "raft-server-$version"
        mkdir empty && cd empty
        PATH=$directory/installed/bin:$PATH
        for file in config systemd dockerfile compose kubernetes alerts completions; do
            raft-server generate "$file" >"generated-$file"
        done
        raft-server serve --check-config --config generated-config >/dev/null
        raft-server dev 3 --base-port 27000 >dev.log &
        trap 'kill $!; wait' EXIT
        raft-server status --wait-ready 60 localhost:2700{1,2,3}
    )
}

run_redis_suite() {
    install_packages tcl
    external redis/suite.py
    check tests/clients/run --against redis
}

run_redis_seeds() { external redis/differential.py --seed 100 --seeds 100; }

run_jobs() { external applications/run.py --kills; }

run_clients() { external failures/run.py --whole; }

laptop() {
    install_client_packages
    tests/external/laptop/run "$1"
}

run_laptop_tests() { laptop tests; }
run_laptop_clients() { laptop clients; }

run_macos() {
    local platform=aarch64-apple-darwin version directory
    version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    directory=$target/macos-$version
    # The build scripts of `ring`, Lua and mimalloc need Apple's C compiler, and a check needs
    # nothing that they build.
    local ring
    ring=ring_core_$(cargo pkgid ring | sed 's/.*@//; s/\./_/g')_
    local check=(cargo check --all-targets --target "$platform"
        --config "target.$platform.$ring.rustc-link-lib=[]"
        --config "target.$platform.mimalloc.rustc-link-lib=[]"
        --config "target.$platform.lua.rustc-link-lib=[]")
    if ! command -v micromamba >/dev/null; then
        rustup target add "$platform"
        "${check[@]}"
        return
    fi
    # A standard library works only with the compiler that built it, so both come from conda-forge.
    [[ -x $directory/rust/bin/cargo ]] ||
        micromamba create --yes --prefix "$directory/rust" --channel conda-forge --no-deps \
            "rust=$version" "rust-std-$platform=$version" \
            "rust-std-$(rustc --print host-tuple)=$version" ||
        { echo "cannot run: no standard library of Rust $version for macOS was installed"; exit 1; }
    PATH=$directory/rust/bin:$PATH "${check[@]}" --target-dir "$directory"
}

# ---- speed ----

run_speed_servers() {
    use_release_build
    export RUST_TEST_THREADS=1
    RAFT_TEST_WIDE=1 ignored_tests speed '--test cluster --test sim --test storage'
    RAFT_TEST_FAST_PATHS=false ignored_tests speed '--test cluster' short_pause bench::
    RAFT_TEST_CLIENT_THREADS=4 RAFT_TEST_WIDE=1 ignored_tests speed '--test cluster' short_pause
    RAFT_TEST_SECURE=true ignored_tests speed '--test cluster' short_pause
}

# The profile `lab` is the release profile with the unwinding that tests need.
run_speed_entries() {
    RAFT_TEST_WIDE=1 RUST_TEST_THREADS=1 ignored_tests speed '--profile lab --lib'
}

run_speed_grader() {
    use_release_build
    python3 -B tests/course/scratch/run.py Speed
}
