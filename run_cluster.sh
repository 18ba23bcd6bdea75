#!/usr/bin/env bash
# Builds the server and runs a cluster of N on this machine until Ctrl-C. See usage below.
#
# macOS ships bash 3.2 and BSD tools, so use nothing newer and no GNU-only flags. In particular,
# bash before 4.4 treats the expansion of an empty array as an error under `set -u`.
set -euo pipefail

usage() {
    cat <<'TEXT'
usage: run_cluster.sh [N] [--secure] [--clean] [--teaching] [--base-port P] [--release|--debug]

Runs a cluster of N servers (1 to 9, default 3) on this machine until Ctrl-C.
Server I listens for clients on port P+I and for the other servers on P+100+I (P is 7000).
Settings come from cluster.toml; data and logs are kept in data/N/.

  --secure       TLS on both ports and a random password, kept in data/N/tls/ and data/N/password;
                 the data is kept, and the cluster stays secure until --clean
  --clean        start with an empty cluster: remove the data of earlier runs from data/N/
  --teaching     enable the FAULT command, which injects partitions, pauses, slow disks
  --base-port P  use other ports; the data is kept
  --release      fully optimized build, for benchmarks; the default build compiles faster
  --debug        build with debug assertions

Exit codes: 0 stopped by Ctrl-C or TERM, 1 failure, 2 usage error, 3 cluster.toml is invalid,
4 and 5 a data directory cannot be used, 6 a port is in use, 7 disk error, 8 disk full.
RAFT_CLUSTER_BINARY=path runs that binary instead of building one.
TEXT
}

# RAFT_SERVER_* variables configure a single server, but all of ours would inherit them.
for name in ${!RAFT_SERVER_*}; do unset "$name"; done
# `status` would prefer another cluster's password to ours.
unset RAFT_PASSWORD REDISCLI_AUTH

root=$(cd -- "$(dirname -- "${BASH_SOURCE[0]}")" && pwd)
servers=3
secure=no
clean=no
teaching=no
base_port=7000
profile=quick
binary=${RAFT_CLUSTER_BINARY:-}

pids=()  # pids[I] is the process id of server I while it runs
helper=  # the process id of the running build or `status` command, if any
denied=no # whether the servers refuse the script's own `status`
stop_seconds=5
# --clean recognizes directories of earlier runs by this line, so it must not change.
generated="# Written by run_cluster.sh at each start; settings are taken from the top-level cluster.toml."

say() { printf '%s\n' "$*"; }
fail() { # fail CODE TEXT…
    printf 'run_cluster.sh: %s\n' "${*:2}" >&2 || true
    exit "$1"
}

# ---- stopping: runs on every exit --------------------------------------------------------------

alive() { kill -0 "$1" 2>/dev/null; }

# shellcheck disable=SC2317 # only the trap calls it
stop_all() {
    local code=$? pid deadline
    trap '' INT TERM HUP PIPE
    trap - EXIT
    set +eu # pids may be empty
    [[ -z $helper ]] || kill -TERM -- "-$helper" 2>/dev/null
    for pid in "${pids[@]}"; do kill -TERM "$pid" 2>/dev/null; done
    deadline=$((SECONDS + stop_seconds))
    for pid in "${pids[@]}" $helper; do
        while alive "$pid" && ((SECONDS < deadline)); do sleep 0.1; done
        alive "$pid" && kill -KILL -- "-$pid" 2>/dev/null
        wait "$pid" 2>/dev/null
    done
    exit "$code"
}

trap stop_all EXIT
# A closed stdout (`| head`) arrives as PIPE, or as TERM from the process that prefixes lines.
# Two signals often arrive together (Ctrl-C also stops the reader). The second must not interrupt
# stop_all.
trap 'trap "" INT TERM HUP PIPE; exit 0' INT TERM HUP PIPE

# ---- arguments ---------------------------------------------------------------------------------

parse_arguments() {
    local seen=no
    while (($# > 0)); do
        case $1 in
            -h | --help) usage; exit 0 ;;
            --secure) secure=yes ;;
            --clean) clean=yes ;;
            --teaching) teaching=yes ;;
            --release) profile=release ;;
            --debug) profile=debug ;;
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
    base_port=$((10#$base_port))
    if ((servers % 2 == 0)); then
        say "note: $servers servers tolerate no more failures than $((servers - 1)) do"
    fi
}

client_port() { printf '%d' $((base_port + $1)); }
peer_port() { printf '%d' $((base_port + 100 + $1)); }

# ---- preparing ---------------------------------------------------------------------------------

# Runs a command that can be interrupted at once: bash handles signals while it waits for a
# background job, but not while it waits for a foreground command.
interruptible() {
    set -m # a separate process group, so that its children can be stopped with it
    "$@" </dev/null &
    set +m
    helper=$!
    local code=0
    wait "$helper" || code=$?
    helper=
    return "$code"
}

build() {
    [[ -z $binary ]] || return 0
    command -v cargo >/dev/null || fail 1 "cargo is not installed; see https://rustup.rs"
    # For `raft-server -V`, which prints "unknown" without git.
    local commit
    commit=$(git -C "$root" describe --always --dirty --exclude='*' 2>/dev/null) &&
        export RAFT_BUILD_COMMIT=$commit
    interruptible cargo build --manifest-path "$root/Cargo.toml" --bin raft-server \
        --target-dir "${CARGO_TARGET_DIR:-$root/target}" --profile "${profile/debug/dev}" ||
        fail 1 "the build failed"
    binary=${CARGO_TARGET_DIR:-$root/target}/$profile/raft-server
}

# An early check, for a better message. The server's own bind decides, also with exit code 6.
check_port() {
    if (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; then
        fail 6 "port $1 is in use; stop its owner (an earlier cluster?) or pass --base-port"
    fi
}

check_ports() {
    local i
    for ((i = 1; i <= servers; i++)); do
        check_port "$(client_port "$i")"
        check_port "$(peer_port "$i")"
    done
}

# An earlier run on other ports may still use the data.
check_data() {
    local i lock process
    for ((i = 1; i <= servers; i++)); do
        lock=$directory/$i/LOCK
        [[ -s $lock ]] || continue
        process=$(<"$lock")
        alive "$process" || continue
        # The process id may have been reused, so ask the binary whether the lock is held.
        if [[ $("$binary" log verify "$directory/$i" 2>&1 || true) == *"in use by process"* ]]; then
            fail 4 "server $i of an earlier run still uses $directory; stop it first: kill $process"
        fi
    done
}

# Removes only what this script created.
remove_old_data() {
    [[ -d $directory ]] || return 0
    if [[ ! -f $file || $(head -n 1 "$file") != "$generated" ]]; then
        fail 4 "$directory was not created by this script; check it and remove it by hand"
    fi
    local i
    for ((i = 1; i <= servers; i++)); do rm -rf -- "${directory:?}/$i" "${directory:?}/$i.log"; done
    if was_secure; then
        rm -f -- "$password_file" "$directory"/tls/{ca,ca-new,ca-old,server-?,client-default}.{pem,key}
        rm -f -- "$directory"/tls/ca-old-[0-9]*.key
        rmdir -- "$directory/tls" 2>/dev/null || true
    fi
    rm -f -- "$file"
    rmdir -- "$directory" 2>/dev/null || say "kept files in $directory that this script did not create"
}

random_hex() { od -An -v -N"$1" -tx1 /dev/urandom | tr -d ' \n'; }

was_secure() { [[ -f $file ]] && grep -q '^\[tls\]$' -- "$file"; }

# Copies the sections between [cluster] and [[server]] from the output of --check-config. The paths
# and modes in [tls] and [auth] are this script's own.
copy_sections() {
    local own='ca_file|cert_file|key_file|clients|peers|password_file' line
    sed -n '/^\[raft\]$/,/^\[\[server\]\]$/{/^\[\[server\]\]$/d;s/ *#.*//;p;}' <<<"$1" |
        grep -Ev "^($own) = " |
        while IFS= read -r line; do
            say "$line"
            if [[ $secure == yes && $line == '[auth]' ]]; then say 'password_file = "password"'; fi
        done
    if [[ $secure == yes && $1 != *$'\n[tls]\n'* ]]; then printf '[tls]\n\n'; fi
}

# Rewrites data/N/cluster.toml with the current settings and ports, keeping the cluster id.
write_config() {
    local settings id='' i
    settings=$("$binary" serve --config "$root/cluster.toml" --check-config) ||
        exit $? # the binary has printed the error
    if [[ $teaching == yes ]]; then settings=${settings/faults = false/faults = true}; fi
    if [[ $secure == no ]] && was_secure; then
        secure=yes
        say "note: $directory was started with --secure and stays secure; --clean starts an open cluster"
    elif [[ $secure == no && $settings =~ $'\n'(\[tls\]|password_file) ]]; then
        secure=yes
        say "note: cluster.toml asks for TLS or a password, so this runs with --secure"
    fi
    mkdir -p -- "$directory"
    if [[ -f $file ]]; then id=$(sed -n '/^id = "/{s/^id = "\(.*\)"$/\1/p;q;}' "$file"); fi
    [[ -n $id ]] || id=local-$(random_hex 8)
    {
        say "$generated"
        say "[cluster]"
        say "id = \"$id\""
        say ""
        copy_sections "$settings"
        for ((i = 1; i <= servers; i++)); do
            say "[[server]]"
            say "id = $i"
            say "client = \"127.0.0.1:$(client_port "$i")\""
            say "peer = \"127.0.0.1:$(peer_port "$i")\""
            say "data = \"$i\""
            say ""
        done
    } >"$file.new"
    mv -- "$file.new" "$file" # atomic, because a lost cluster id would orphan the data
}

# Only pipes and files carry the password, because other users can see a process's arguments.
create_password() {
    [[ ! -s $password_file ]] || return 0
    rm -f -- "$password_file.new"
    (umask 077 && { random_hex 24 && say ""; } >"$password_file.new")
    mv -- "$password_file.new" "$password_file"
}

needs_client_certificate() { grep -q '^client_certificates = true$' -- "$file"; }

# Issues what is missing. Exit code 12 means that a certificate is unusable: usually it has expired.
create_certificates() {
    local certs=("$binary" certs --config "$file") i code=0
    for ((i = 1; i <= servers; i++)); do certs+=(--id "$i"); done
    if needs_client_certificate; then certs+=(--client default); fi
    "${certs[@]}" >/dev/null 2>&1 || code=$?
    ((code != 0)) || return 0
    if ((code == 12)); then
        say "note: renewing the certificates in $directory/tls, because one cannot be used"
        certs+=(--renew)
    fi
    "${certs[@]}" >/dev/null ||
        fail $? "for a new CA and new certificates, remove $directory/tls; the data is kept"
}

init_servers() {
    local i
    for ((i = 1; i <= servers; i++)); do
        [[ -f $directory/$i/identity.json ]] && continue
        # A log file shows that this server has run. Initializing it again would create a voter that
        # has forgotten its votes and the entries it acknowledged.
        [[ ! -f $directory/$i.log ]] ||
            fail 4 "server $i has lost its data in $directory/$i; --clean starts an empty cluster"
        "$binary" init --config "$file" --id "$i" >/dev/null || exit $?
    done
}

# ---- running -----------------------------------------------------------------------------------

# Copies a server's output to its log file and, with a prefix, to stdout. Ignores signals and runs
# until the server closes the pipe, so that shutdown messages are not lost.
prefix_lines() {
    trap '' INT TERM HUP PIPE
    local i=$1 line prefix="n$1 | " gone=no
    if [[ -t 1 && -z ${NO_COLOR:-} ]]; then
        prefix=$'\e['$((31 + i % 6))"m$prefix"$'\e[0m'
    fi
    while IFS= read -r line || [[ -n $line ]]; do
        printf '%s\n' "$line" >&3
        if [[ $gone == no ]] && ! printf '%s%s\n' "$prefix" "$line" 2>/dev/null; then
            gone=yes # stdout is closed: stop the cluster, but keep writing the log
            kill -TERM $$ 2>/dev/null
        fi
    done 3>>"$directory/$i.log"
}

start_server() {
    # A separate process group, so that Ctrl-C reaches only this script, which sends each server
    # one TERM. A second signal would make the server skip its graceful shutdown.
    set -m
    "$binary" serve --config "$file" --id "$1" </dev/null > >(prefix_lines "$1") 2>&1 &
    set +m
    pids[$1]=$!
}

# Reports servers that have exited. During startup, any such server fails the script.
check_servers() {
    local i code
    for i in "${!pids[@]}"; do
        alive "${pids[$i]}" && continue
        code=0
        wait "${pids[$i]}" 2>/dev/null || code=$?
        unset "pids[$i]"
        if [[ $1 == starting ]]; then
            ((code != 0)) || code=1
            fail "$code" "server $i did not start (exit code $code); its last lines are above"
        fi
        say "server $i exited with code $code; the others keep running. Restart it with:"
        print_serve_command "$i"
    done
}

print_serve_command() { printf '  %q serve --config %q --id %d\n' "$binary" "$file" "$1"; }

# Recovery of a large data set is slow, so keep waiting while a server replies LOADING (exit code 10).
wait_for_leader() {
    local i arguments=() loading=no was_loading
    for ((i = 1; i <= servers; i++)); do arguments+=("127.0.0.1:$(client_port "$i")"); done
    if [[ $secure == yes ]]; then arguments+=(--config "$file"); fi
    until leader_is_elected "${arguments[@]}"; do
        if (($? == 9)); then
            denied=yes
            wait_until_loaded
            return
        fi
        was_loading=$loading
        loading=no
        interruptible "$binary" status "${arguments[@]}" >/dev/null 2>&1 || (($? != 10)) || loading=yes
        [[ $loading == yes || $was_loading == yes ]] ||
            fail 1 "no leader within 10 s; the servers' logs are above and in $directory"
    done
}

# Without a password that works, a denial is all that shows that a server is up. None is sent,
# because the servers would throttle this host for repeating a wrong one.
wait_until_loaded() {
    local i code status=("$binary" status)
    if [[ $secure == yes ]]; then status+=(--cacert "$ca_file"); fi
    for ((i = 1; i <= servers; i++)); do
        while true; do
            code=0
            interruptible "${status[@]}" "127.0.0.1:$((base_port + i))" >/dev/null 2>&1 || code=$?
            check_servers starting
            ((code != 0 && code != 9)) || break
            sleep 0.1
        done
    done
}

leader_is_elected() {
    local code=0
    set -m
    "$binary" status --wait-leader 10 "$@" </dev/null >/dev/null 2>&1 &
    set +m
    helper=$!
    while alive "$helper"; do
        check_servers starting
        sleep 0.1
    done
    wait "$helper" || code=$?
    helper=
    check_servers starting
    return "$code"
}

# No $(command) from here on: if Ctrl-C comes during one, bash 5.2 finds a syntax error in the trap.

# shellcheck disable=SC2016 # the user's shell expands these, so that the password is never shown
print_secure_commands() {
    local port=$((base_port + 1)) identity=$directory/tls/client-default for_redis='' for_openssl=''
    if needs_client_certificate; then
        printf -v for_redis ' --cert %q --key %q' "$identity.pem" "$identity.key"
        printf -v for_openssl ' -cert %q -key %q' "$identity.pem" "$identity.key"
    fi
    say "It needs TLS, and the password of the user default. Connect with one of:"
    printf '  REDISCLI_AUTH="$(cat %q)" redis-cli --tls --cacert %q%s -p %d\n' \
        "$password_file" "$ca_file" "$for_redis" "$port"
    printf '  { echo "AUTH $(cat %q)"; cat; } | openssl s_client -quiet -verify_quiet' "$password_file"
    printf ' -servername localhost -verify_return_error -CAfile %q%s -connect localhost:%d\n' \
        "$ca_file" "$for_openssl" "$port"
}

print_denial() {
    if [[ $secure == yes ]]; then
        say "WARNING: the user default cannot run STATUS with the password in $password_file."
        say "If ACL SETUSER has changed the password, write the current one to that file."
    else
        say "WARNING: this cluster has users from ACL SETUSER, so send AUTH first."
    fi
    say "If the password is lost, see \`raft-server reset-password --help\`."
}

print_instructions() {
    local i client='nc localhost '
    if [[ $secure == yes ]]; then client=localhost:; fi
    say ""
    say "The cluster is up. Every server answers every command, leader or not:"
    for ((i = 1; i <= servers; i++)); do
        say "  server $i   $client$((base_port + i))   (process ${pids[$i]})"
    done
    if [[ $secure == yes ]]; then print_secure_commands; fi
    if [[ $denied == yes ]]; then print_denial; fi
    say "Type, for example:"
    say "  SET color blue"
    say "  GET color"
    say "  INCR visits"
    say "Data and logs are in $directory and are kept; --clean removes them."
    say "Kill a server and restart it:"
    say "  kill -9 ${pids[1]}"
    print_serve_command 1
    if [[ $teaching == yes ]]; then
        say "Inject a fault, then send WHY to a server (see HELP FAULT):"
        say "  FAULT PARTITION 1"
        say "  FAULT HEAL"
    fi
    printf 'Find the leader:  %q status' "$binary"
    if [[ $secure == yes ]]; then
        printf ' --config %q' "$file"
    else
        for ((i = 1; i <= servers; i++)); do printf ' localhost:%d' $((base_port + i)); done
    fi
    say ""
    say "Ctrl-C stops the servers that were started here."
    say ""
}

main() {
    parse_arguments ${1+"$@"}
    directory=$root/data/$servers
    file=$directory/cluster.toml
    password_file=$directory/password
    ca_file=$directory/tls/ca.pem
    build
    check_ports
    check_data
    if [[ $clean == yes ]]; then remove_old_data; fi
    write_config
    if [[ $secure == yes ]]; then
        create_password
        create_certificates
    fi
    init_servers
    local i
    for ((i = 1; i <= servers; i++)); do start_server "$i"; done
    wait_for_leader
    print_instructions
    while ((${#pids[@]} > 0)); do
        sleep 0.2
        check_servers running
    done 2>/dev/null # hides bash's own "Killed" message; check_servers prints a better one
    fail 1 "all servers have exited"
}

main ${1+"$@"}
