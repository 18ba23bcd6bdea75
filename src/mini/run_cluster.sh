#!/usr/bin/env bash
# Builds the small server and runs a cluster of it. `./run_cluster.sh --mini` calls this script.
# It must work with the bash 3.2 of macOS.
set -euo pipefail

usage() {
    cat <<'TEXT'
usage: run_cluster.sh [N] --mini [--clean] [--base-port P] [--machine kv|queue]

Runs N small servers (1 to 9, default 3) on this machine until Ctrl-C.
Server I listens for clients on port P+I, and for the other servers on P+100+I (P is 7000).

  --clean        start with an empty cluster: remove the data of earlier runs
  --base-port P  use other ports; the data is kept
  --machine M    the state machine to replicate (default: kv)

The data is kept in data/mini-M-N/.
TEXT
}

fail() { # fail CODE TEXT
    printf 'run_cluster.sh: %s\n' "$2" >&2
    exit "$1"
}

servers='' base_port=7000 machine=kv clean=no
while (($# > 0)); do
    case $1 in
        -h | --help) usage; exit 0 ;;
        --mini) ;;
        --clean) clean=yes ;;
        --base-port=*) base_port=${1#*=} ;;
        --machine=*) machine=${1#*=} ;;
        --base-port | --machine)
            (($# > 1)) || fail 2 "$1 needs a value; see --mini --help"
            set -- "$1=$2" "${@:3}"
            continue ;;
        -*) fail 2 "the small server has no option $1; see --mini --help" ;;
        *)
            [[ -z $servers ]] || fail 2 "unexpected second argument '$1'; see --mini --help"
            servers=$1 ;;
    esac
    shift
done
[[ ${servers:=3} =~ ^[1-9]$ ]] || fail 2 "N must be a number from 1 to 9, not '$servers'"
[[ $machine =~ ^[a-z0-9_]+$ ]] || fail 2 "'$machine' is not the name of a state machine"
if [[ ! $base_port =~ ^[1-9][0-9]{0,4}$ ]] || ((base_port + 109 > 65535)); then
    fail 2 "the base port must be from 1 to 65426, not '$base_port'"
fi

cd -- "$(dirname -- "${BASH_SOURCE[0]}")/../.."
binary=${RAFT_MINI_BINARY:-}
if [[ -z $binary ]]; then
    command -v cargo >/dev/null || fail 1 "cargo is not installed; see https://rustup.rs"
    echo "Building the small server."
    target=${CARGO_TARGET_DIR:-target}
    cargo build --quiet --package raft-mini --example mini --profile mini --target-dir "$target" ||
        fail 1 "the build failed"
    binary=$target/mini/examples/mini
fi

is_listening() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

clients='' peers=''
for ((id = 1; id <= servers; id++)); do
    for port in $((base_port + id)) $((base_port + 100 + id)); do
        ! is_listening "$port" || fail 6 "port $port is in use; stop that program or use --base-port"
    done
    clients+=,127.0.0.1:$((base_port + id))
    peers+=,127.0.0.1:$((base_port + 100 + id))
done

data=data/mini-$machine-$servers
if [[ $clean == yes && -f $data/base-port ]]; then
    # The cluster that has this data may still be running, on other ports.
    for ((id = 1; id <= servers; id++)); do
        port=$(($(<"$data/base-port") + id))
        ! is_listening "$port" ||
            fail 4 "a server that uses $data seems to be running on port $port; stop it first"
    done
fi
[[ $clean == no ]] || rm -rf -- "$data"
# Only a new cluster may create log files; `log_writer.rs` says why.
init=--init
! compgen -G "$data/*.log" >/dev/null || init=''
mkdir -p -- "$data"

pids=()
trap 'trap "" INT TERM HUP; kill ${pids[@]+"${pids[@]}"} 2>/dev/null || true; wait' EXIT
trap 'exit 0' INT TERM HUP
options=(--clients "${clients#,}" --peers "${peers#,}" --machine "$machine")
for ((id = 1; id <= servers; id++)); do
    "$binary" --id "$id" --log "$data/$id.log" "${options[@]}" $init &
    pids+=($!)
done
for ((id = 1; id <= servers; id++)); do
    until is_listening $((base_port + id)); do
        kill -0 "${pids[id - 1]}" 2>/dev/null ||
            fail 1 "server $id did not start; its message is above"
        sleep 0.1
    done
done
echo "$base_port" >"$data/base-port"
{
    printf '#!/usr/bin/env bash\ncd %q && exec' "$PWD"
    printf ' %q' "$binary" "${options[@]}"
    echo " --id \"\$1\" --log \"$data/\$1.log\""
} >"$data/restart"
chmod +x "$data/restart" || true # a shared folder may refuse it
echo "The cluster is up. Connect to the leader, and type HELP:"
for ((id = 1; id <= servers; id++)); do
    echo "  server $id   nc 127.0.0.1 $((base_port + id))   (process ${pids[id - 1]})"
done
printf 'After killing server I, restart it with:  %q I\n' "$PWD/$data/restart"
echo "Ctrl-C stops the servers that were started here."
wait
fail 1 "all servers have stopped"
