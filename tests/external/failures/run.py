#!/usr/bin/env python3
"""Runs the manual's recipes, job queues and client configurations under real failures.

Each mode has one cluster, on which all its programs run together through one failure after another.
It has its own network namespace, so the manual's ports are free and packets can be dropped, and its
own PID namespace, so no process outlives it.

Needs Linux with root or user namespaces, iproute2, nftables, haproxy, and what tests/clients/run
and tests/external/applications/run.py need. RAFT_CLUSTER_BINARY names the server; without it,
one is built. The logs of the last run are in target/failures/logs.
"""

import argparse
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from failures import FAILURES
from paths import HERE, LOGS, PROGRAMS, PYTHON, ROOT, RUST, TARGET

import harness

WHOLE = {
    "sentinel": list(FAILURES),
    "proxy": list(FAILURES),
    "proxied-celery": [],  # causes its own failures
    "planned": [],  # causes no failure
    "tls": list(FAILURES),
    # The client ports serve as sentinels.
    "client-ports": ["leader-frozen", "leader-killed", "leader-cut-off", "leader-silent"],
    "cluster": ["leader-killed", "follower-killed", "leader-killed", "rolling-restart"],
    # Only the server can make these clients leave in time.
    "long-timeouts": ["leader-cut-off", "leader-removed"],
    # ioredis does not hear of the failover, as if its subscriptions had failed.
    "unannounced": ["leader-silent"],
}
SHORT = {
    "sentinel": ["leader-silent", "leader-hung-disk", "majority-down"],
    "proxy": ["leader-cut-off"],
    "tls": ["leader-frozen"],
    "cluster": ["leader-killed"],
}


def install(is_whole):
    manifest = PROGRAMS / "rust/Cargo.toml"
    for command in [
        [ROOT / "tests/clients/run", "--install"],
        [sys.executable, "-B", ROOT / "tests/external/applications/run.py", "--install"],
        [*"cargo build -q --locked --examples --manifest-path".split(), manifest]
        + ["--target-dir", RUST],
        *([[HERE / "install_languages"]] if is_whole else []),
    ]:
        subprocess.run(command, check=True)


def passes(binary, form, mode, failures):
    directory = LOGS / mode
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    command = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc"]
    command += ["--kill-child", *(["--map-root-user"] if os.geteuid() else [])]
    command += [PYTHON, "-u", HERE / "scenario.py", binary, form, mode, *failures]
    return subprocess.run(command, cwd=directory, stdin=subprocess.DEVNULL).returncode == 0


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--whole", action="store_true", help="all failures, and more clients")
    parser.add_argument("--mode", action="append", choices=WHOLE, help="only these modes")
    parser.add_argument("--failure", action="append", choices=FAILURES, help="only these failures")
    parser.add_argument("--install", action="store_true", help="only install the libraries")
    arguments = parser.parse_args()
    # Starting one mode takes enough processor time to delay another on a busy machine.
    form, plan, lanes = ("whole", WHOLE, 2) if arguments.whole else ("short", SHORT, 1)
    modes = arguments.mode or plan
    if not set(modes) <= set(plan):
        parser.error(f"without --whole, the modes are {', '.join(plan)}")
    install(arguments.whole)
    if arguments.install:
        return 0
    binary = harness.binary()
    os.environ["PYTHONPYCACHEPREFIX"] = str(TARGET / "applications/compiled")
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    with ThreadPoolExecutor(lanes) as pool:
        runs = [pool.submit(passes, binary, form, m, arguments.failure or plan[m]) for m in modes]
    if failed := [mode for mode, run in zip(modes, runs, strict=True) if not run.result()]:
        return f"FAILED: {', '.join(failed)}. The logs are in {LOGS}"
    return 0


if __name__ == "__main__":
    sys.exit(main())
