# shellcheck shell=bash
# The runner of .ci/run and .ci/soak, which source it from the repository's root.
source .ci/sections.sh

# The script that runs each section by default, the section's name, its minutes, and what it checks.
# The section a-b is the function run_a_b of .ci/sections.sh.
SECTIONS='run  lint-format        1  rustfmt
run  lint-scripts       2  shellcheck, ruff, mypy, rubocop, eslint, tsc, gofmt and go vet
run  lint-clippy        4  clippy, for every package and with the mutants
run  lint-docs          1  rustdoc
run  lint-tidy          5  the rules of the repository, and the manual
run  test-build         5  builds the tests
run  test-cargo        14  cargo test
run  test-threads       1  the tests of connections without fast paths
run  test-pollers       1  the tests of connections with four polling threads
run  test-tls           1  the main fault tests with TLS and a password
run  external-tools     1  Prometheus, HAProxy, twemproxy, systemd and OpenSSL
run  external-clients   2  Redis clients and job queues
run  external-redis     1  the same results as Redis; import, export, DUMP and RESTORE
run  external-failures  3  recipes, job queues and clients under failures
run  external-scratch   1  the exercise scratch
run  external-browser   2  the dashboard
soak mutants           11  the simulator catches every mutant
soak sim-faults        15  the simulator on SIM_SEEDS seeds (default 1500), starting at SIM_FIRST
soak sim-bootstrap      6  as many seeds with lost disks
soak sim-leases         9  as many seeds with lease reads
soak sim-other          2  the other tests of the simulator, with larger bounds
soak sim-coverage      11  the simulator reaches every rare branch
soak abort             17  the simulator reports a failed assertion in a build whose panics abort
soak wide-raft          6  the exhaustive search with larger bounds
soak wide-storage       1  the storage tests with larger bounds
soak wide-fuzz         22  the fuzzers with larger bounds
soak entries           24  random commands and scripts on 100 seeds, under a cap on memory
soak faults             5  each kill, pause and restart repeated many times
soak threads            9  all real-process tests without fast paths
soak slow               6  the real-process tests that wait long or overload the machine
soak secure             5  the real-process fault tests with TLS and a password
soak old-builds         5  builds the last release (needs the git history)
soak upgrade            2  a rolling upgrade from the last release, under load
soak released          10  what the last release served, this build serves alike
soak memory-small      22  random loads on servers of 128 and 256 MiB
soak memory-large      12  random loads on servers of 2 GiB (needs 8 GiB)
soak memory-ulimit      7  the tests of the memory plan under a resource limit
soak root               2  network partitions, the StatefulSet and full file systems (needs root)
soak runbooks           2  the commands of the manual, on hosts made of namespaces (needs root)
soak deployment        13  the Docker commands of the manual (needs a Docker engine and Compose 2)
soak course-exercises  15  the exercises, and their grader against every mutant of their functions
soak course-scratch    60  the grader of scratch against every design and mistake
soak course-by-entry   80  the same with every batch size, for a leader that backs up by one entry
soak course-by-term    80  and for one that backs up by a term
soak package           10  installs the output of cargo package, and uses it in an empty directory
soak redis-suite       12  the tests of Redis against a cluster, and our client suite against Redis
soak redis-seeds        1  many seeds of the comparison with Redis
soak jobs               5  BullMQ, Celery and Sidekiq run 10,000 jobs each while servers are killed
soak clients            9  recipes, job queues and clients under every failure (needs micromamba)
soak laptop-tests      35  the README in a fresh copy, three times as a user on a busy host of 16 cores
soak laptop-clients    11  the job queues and the recipes on such an unoptimized build
soak macos              7  cargo check for macOS (needs micromamba, or rustup with network access)
soak speed-servers      4  the limits on pauses, latencies and restarts
soak speed-entries     12  the limits on the time of an entry
soak speed-grader       5  the limit on the time of grading'

logs=$target/ci
# The last verdict of each section of the soak. It is committed, so that a run can go on elsewhere.
verdicts=.ci/verdicts.txt

usage() {
    cat <<TEXT
usage: .ci/$1 [--failed] [--changed] [--resume] [NAME]...
       .ci/$1 --table

Runs the named sections, or else those marked "$1". A name such as lint selects all of lint-*.
--failed selects the sections that this script has failed or not reached, and not passed since.
--changed selects its sections that the changes since the last release touch.
--resume selects the sections of the soak that have not passed, or that were touched since they did.
The soak records each verdict with its commit in $verdicts, and --table prints them.
Only a failure in lint stops the later groups. The logs are in $logs.
Needs an otherwise idle Debian or Ubuntu, Rust with rustfmt and clippy, and Node.js 26 or later
with npm. It installs the rest. The numbers are the usual minutes on two cores.

$SECTIONS
TEXT
}

# Whether the work tree differs from a commit in what a section checks. Without that commit in the
# history, everything counts as changed.
has_changed() { # has_changed SECTION COMMIT
    local paths server=(src/{raft,server,storage,kv,protocol,node,transport,config,locks,main.rs})
    case $1 in
        mutants | sim-* | abort) paths=("${server[@]}" src/{sim,lab/mutants} tests/sim) ;;
        wide-raft) paths=(src/raft tests/raft) ;;
        wide-storage) paths=(src/storage tests/storage) ;;
        wide-fuzz) paths=(src/{kv,protocol} tests/fuzz) ;;
        entries | speed-entries) paths=(src/kv) ;;
        memory-*) paths=(src/{kv,node,server,config,locks,main.rs} tests/cluster/{memory,support}) ;;
        faults | threads | slow | secure | root | speed-servers)
            paths=("${server[@]}" src/cli tests/cluster) ;;
        redis-*) paths=(src/{kv,protocol,node} tests/{clients,external/redis}) ;;
        course-exercises) paths=(src/{raft,mini,lab} tests/{course,raft,core}) ;;
        course-* | speed-grader) paths=(src/lab/course tests/course/scratch) ;;
        deployment) paths=(README.md src/{cli,docs/operate} tests/external/docker) ;;
        upgrade | released | runbooks | jobs | clients | laptop-clients)
            paths=(. ':!.ci' ':!src/'{sim,lab,mini} ':!tests/'{sim,course,external/browser}
                ':!tests/data/lab_seeds.txt') ;;
        old-builds) paths=(tests/data/releases.txt) ;;
        *) paths=(.) ;;
    esac
    # A changed dependency touches every section.
    ! git diff --quiet "$2" -- "${paths[@]}" ":!$verdicts" 2>/dev/null ||
        git diff "$2" -- Cargo.lock | grep '^[+-]checksum' >/dev/null
}

# The commit that is checked out. With uncommitted changes it is a name that no commit has, so that
# the verdict never counts as current.
current_commit() {
    local changes
    changes=$(git status --porcelain -- . ":!$verdicts")
    echo "$(git rev-parse --short=8 HEAD)${changes:++changes}"
}

record_verdict() { # record_verdict SECTION RESULT COMMIT TIME
    local others
    others=$(grep -v "^$1 " "$verdicts")
    printf '%s\n%-18s %-7s %-16s %s\n' "$others" "$@" >"$verdicts"
}

# Whether a section has passed, and nothing that it checks has changed since.
has_current_verdict() {
    local result commit
    read -r _ result commit _ < <(grep "^$1 " "$verdicts") &&
        [[ $result == passed ]] && ! has_changed "$1" "$commit"
}

print_verdicts() {
    local owner name line total=0 current=0
    while read -r owner name _; do
        [[ $owner == soak ]] || continue
        total=$((total + 1))
        line=$(grep "^$name " "$verdicts") || printf -v line '%-18s not run' "$name"
        if has_current_verdict "$name"; then
            current=$((current + 1))
        elif [[ $line == *' passed '* ]]; then
            line+='  changed since'
        fi
        echo "$line"
    done <<<"$SECTIONS"
    echo "soak at $(current_commit): $current of $total sections have passed, and are unchanged since"
}

# Prints the sections that the arguments select, in the order of the table.
select_sections() { # select_sections SCRIPT ARGUMENT...
    local owner name release words=" ${*:2} "
    read -r release _ < <(tail -n 1 tests/data/releases.txt)
    while read -r owner name _; do
        if [[ $# == 1 && $owner == "$1" || $words == *" $name "* || $words == *" ${name%%-*} "* ||
            $words == *' --failed '* && -e $logs/$name.pending-$1 ]] ||
            { [[ $words == *' --resume '* && $owner == soak ]] && ! has_current_verdict "$name"; } ||
            { [[ $words == *' --changed '* && $owner == "$1" ]] && has_changed "$name" "$release"; }
        then
            echo "$name"
        fi
    done <<<"$SECTIONS"
}

# A section stops at a failed command, unless it runs that command with `check`.
check() { "$@" || { printf 'FAILED: %.200s\n' "$*"; section_status=1; }; }

run_section() (
    set -e
    section_status=0
    # The clusters of the soak stay on a real disk. Some of them would not fit in memory.
    [[ $SECTIONS != *"soak $1 "* ]] || export TMPDIR=${TMPDIR:-/tmp}
    "run_${1//-/_}"
    exit "$section_status"
)

minutes() { printf '%3d:%02d' $(($1 / 60)) $(($1 % 60)); }

main() { # main SCRIPT ARGUMENT...
    local name names start result commit duration table='' has_lint_failed=false
    local -A count=([passed]=0 [FAILED]=0 [skipped]=0)
    for name in "${@:2}"; do
        case $name in
            -h | --help) usage "$1"; return ;;
            --table) print_verdicts; return ;;
            --failed | --changed | --resume) continue ;;
        esac
        [[ -n $(select_sections "$1" "$name") ]] ||
            { echo "there is no section $name; see .ci/$1 --help" >&2; return 2; }
    done
    names=$(select_sections "$@")
    mkdir -p -- "$logs"
    # A section keeps this file until it passes, so --failed also resumes an interrupted run.
    for name in $names; do touch -- "$logs/$name.pending-$1"; done

    # In a condition, bash would ignore the `set -e` of the section.
    set +e
    trap 'exit 130' INT
    for name in $names; do
        start=$SECONDS result=skipped commit=$(current_commit)
        if [[ $name == lint-* ]] || ! $has_lint_failed; then
            printf '\n==== %s ====\n' "$name"
            run_section "$name" </dev/null 2>&1 | tee -- "$logs/$name.log"
            if ((PIPESTATUS[0] == 0)); then result=passed; else result=FAILED; fi
        fi
        [[ $result != passed ]] || rm -f -- "$logs/$name".pending-*
        [[ $result != FAILED || $name != lint-* ]] || has_lint_failed=true
        count[$result]=$((${count[$result]} + 1))
        duration=$(minutes $((SECONDS - start)))
        table+=$(printf '\n%-18s %-7s %s' "$name" "$result" "$duration")
        if [[ $SECTIONS == *"soak $name "* && $result != skipped ]]; then
            record_verdict "$name" "$result" "$commit" "$duration"
        fi
    done
    if [[ $1 == soak ]]; then echo; print_verdicts; fi
    printf '%s\n%-26s %s\n' "$table" total "$(minutes "$SECONDS")"
    echo "sections: ${count[passed]} passed, ${count[FAILED]} failed, ${count[skipped]} skipped"
    [[ ${count[FAILED]} == 0 ]] || { echo "See $logs, then run: .ci/$1 --failed"; return 1; }
}
