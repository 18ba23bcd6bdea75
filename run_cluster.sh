#!/usr/bin/env bash
# Builds the server, and runs `raft-server dev` with this checkout's cluster.toml and data/.
#
# macOS ships bash 3.2 and BSD tools, so use nothing newer and no GNU-only flags. In particular,
# bash before 4.4 treats the expansion of an empty array as an error under `set -u`.
set -euo pipefail

usage() {
    cat <<'TEXT'
usage: run_cluster.sh [N] [--secure] [--clean] [--teaching] [--base-port P] [--release|--debug]
       run_cluster.sh [N] --mini …

Runs a cluster of N servers (1 to 9, default 3) on this machine until Ctrl-C.
Server I listens for clients on port P+I, for the other servers on P+100+I, for HTTP on
P+200+I, and as a Redis Sentinel on P+300+I (P is 7000).
Settings come from cluster.toml; data and logs are kept in data/N/.
With nohup or disown, the cluster outlives the terminal.

  --secure       TLS on all ports and a random password, kept in data/N/tls/ and data/N/password;
                 the data is kept, and the cluster stays secure until --clean
  --clean        start with an empty cluster: remove the data of earlier runs from data/N/
  --teaching     give each step its own thread, and enable the FAULT command, which injects
                 partitions, pauses and slow disks
  --base-port P  use other ports; the data is kept
  --release      optimized build, for benchmarks; the default build compiles faster
  --debug        build with debug assertions
  --mini         run the small server of src/mini instead; --mini --help lists its options

Exit codes: 0 stopped by Ctrl-C or TERM, 1 failure, 2 usage error, 3 cluster.toml is invalid,
4 and 5 a data directory cannot be used, 6 a port is in use, 7 disk error, 8 disk full.
RAFT_CLUSTER_BINARY=path runs that binary instead of building one.
TEXT
}

root=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd)
servers=3
base_port=7000
options=()
mode=quick
binary=${RAFT_CLUSTER_BINARY:-}

fail() { # fail CODE TEXT…
    printf 'run_cluster.sh: %s\n' "${*:2}" >&2 || true
    exit "$1"
}

# `raft-server dev` checks these too, but a mistake should not have to wait for the build.
parse_arguments() {
    local seen=no
    while (($# > 0)); do
        case $1 in
            -h | --help) usage; exit 0 ;;
            --secure | --clean | --teaching)
                [[ " ${options[*]-} " == *" $1 "* ]] || options+=("$1") ;;
            --release) mode=release ;;
            --debug) mode=debug ;;
            --base-port)
                (($# > 1)) || fail 2 "--base-port needs a port; see --help"
                base_port=$2
                shift ;;
            --base-port=*) base_port=${1#*=} ;;
            -*) fail 2 "unknown option $1; see --help" ;;
            *)
                [[ $seen == no ]] || fail 2 "unexpected second argument '$1'; see --help"
                seen=yes
                servers=$1 ;;
        esac
        shift
    done
    [[ $servers =~ ^[1-9]$ ]] || fail 2 "N must be a number from 1 to 9, not '$servers'"
    if [[ ! $base_port =~ ^[0-9]{1,5}$ ]] || ((10#$base_port < 1 || 10#$base_port + 109 > 65535)); then
        fail 2 "the base port must be from 1 to 65426, not '$base_port'"
    fi
    options+=(--base-port "$((10#$base_port))")
}

build() {
    command -v cargo >/dev/null || fail 1 "cargo is not installed; see https://rustup.rs"
    local target=${CARGO_TARGET_DIR:-$root/target} profile=dev commit
    case $mode in
        release) profile=release ;;
        debug) export CARGO_PROFILE_DEV_DEBUG_ASSERTIONS=true ;;
    esac
    # For `raft-server -V`, which prints "unknown" without git.
    commit=$(git -C "$root" describe --always --dirty --exclude='*' 2>/dev/null) &&
        export RAFT_BUILD_COMMIT=$commit
    # Whoever has edited the source will probably do so again.
    if [[ $profile == dev && -n $(git -C "$root" status --porcelain -uno src 2>/dev/null) ]]; then
        export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-1}
    fi
    if [[ ! -e $target/${mode/quick/debug}/raft-server ]]; then
        echo "The first run compiles the server, which takes several minutes. With --mini, a small" \
            "server starts in about half a minute." >&2 || true
        echo "Meanwhile, open the lessons in a browser: $root/src/docs/learn/lessons.html" >&2 || true
    fi
    # bash handles a signal at once only while it waits for a background job. With -m the job has a
    # process group of its own, so that the compilers can be stopped with it.
    trap 'trap "" INT TERM HUP; kill -TERM -- "-$!" 2>/dev/null || true; wait; exit 0' INT TERM HUP
    set -m
    cargo build --manifest-path "$root/Cargo.toml" --bin raft-server --target-dir "$target" \
        --profile "$profile" </dev/null &
    set +m
    if ! wait $!; then
        if echo "run_cluster.sh: the build failed" >&2; then exit 1; fi
        # cargo has stopped because it cannot print either: the terminal was closed after `disown`.
        build 2>/dev/null
        return
    fi
    trap - INT TERM HUP
    binary=$target/$mode/raft-server
    if [[ $mode == quick ]]; then
        # `cargo test` shares the build, and replaces its binary. Running servers keep this copy.
        mkdir -p -- "$target/quick"
        cp -- "$target/debug/raft-server" "$binary.$$"
        mv -f -- "$binary.$$" "$binary"
    fi
}

[[ " $* " != *" --mini "* ]] || exec "$root/src/mini/run_cluster.sh" "$@"
parse_arguments ${1+"$@"}
[[ -n $binary ]] || build
exec "$binary" dev "$servers" "${options[@]}" --config "$root/cluster.toml" --data "$root/data"
