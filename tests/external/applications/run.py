#!/usr/bin/env python3
"""Runs real libraries, unchanged, against a cluster of three. Each file in workloads/ uses one.

tests/external/failures has the manual's settings and every kind of failure, but few jobs.
With --kills, a backlog makes sure that jobs are in transit when a server dies.

The libraries are installed below target/applications, once. Needs python3 with venv, Node.js 26
with npm, and Debian's ruby-sidekiq. RAFT_CLUSTER_BINARY names the server; without it, one is built.
"""

import argparse
import contextlib
import itertools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

import harness

HERE = Path(__file__).resolve().parent
LIBRARIES = harness.TARGET / "applications"
WORKLOADS = {it.stem: it for it in sorted(HERE.glob("workloads/*.*")) if it.stem != "support"}
WITH_SENTINEL = ["bullmq_tasks", "celery_tasks", "sidekiq_jobs"]
PROGRAMS = {".py": LIBRARIES / "python/bin/python", ".js": "node", ".rb": "ruby"}
KILL_INTERVAL_SECONDS = 3
KILLS_MIN = 5


def install():
    manifests = [HERE / name for name in ["requirements.txt", "package.json", "package-lock.json"]]
    wanted, mark = "".join(file.read_text() for file in manifests), LIBRARIES / "installed"
    if mark.exists() and mark.read_text() == wanted:
        return
    shutil.rmtree(LIBRARIES, ignore_errors=True)
    LIBRARIES.mkdir(parents=True)
    for file in manifests:
        shutil.copy(file, LIBRARIES)
    pip = ["python/bin/pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"]
    for command in [
        [sys.executable, "-m", "venv", "python"],
        [*pip, "--requirement", "requirements.txt"],
        ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel", "error"],
    ]:
        subprocess.run(command, cwd=LIBRARIES, check=True)
    mark.write_text(wanted)


class Workload:
    """A running workload, with a database and a process group of its own."""

    def __init__(self, name, ports, jobs, has_faults=False):
        self.name, self.directory = name, tempfile.TemporaryDirectory()
        self.output = Path(self.directory.name) / "output"
        settings = {
            "WORKLOAD_PORTS": ",".join(map(str, ports)),
            "WORKLOAD_JOBS": str(jobs),
            "WORKLOAD_DATABASE": str(list(WORKLOADS).index(name)),
            "PYTHONPATH": str(HERE / "workloads"),
            "PYTHONPYCACHEPREFIX": str(LIBRARIES / "compiled"),
            "NODE_PATH": str(LIBRARIES / "node_modules"),
        } | ({"WORKLOAD_HAS_FAULTS": "true"} if has_faults else {})
        with open(self.output, "w") as output:
            self.process = subprocess.Popen(
                [PROGRAMS[WORKLOADS[name].suffix], WORKLOADS[name]],
                cwd=self.directory.name,
                env=os.environ | settings,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        self.directory.cleanup()

    def has_ended(self, seconds):
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(seconds)
        return self.process.returncode is not None

    def report(self, detail=""):
        has_passed = self.has_ended(120) and self.process.returncode == 0
        print(f"{'ok    ' if has_passed else 'FAILED'}  {self.name} {detail}", flush=True)
        lines = self.output.read_text(errors="replace").splitlines()
        shown = [it for it in lines if it.endswith("repeated runs")] if has_passed else lines[-60:]
        for line in shown:
            print(f"        {line[:300]}")
        return has_passed


def leader_of(cluster):
    while True:
        client = harness.Client(cluster.ports[0])
        _, address = client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        if isinstance(address, list):
            return cluster.ports.index(int(address[1][1]))
        time.sleep(0.05)


def run_together(names, jobs):
    """Those that do not use Sentinel connect to a follower."""
    with harness.Cluster(3) as cluster, contextlib.ExitStack() as stack:
        leader = cluster.ports[leader_of(cluster)]
        ports = sorted(cluster.ports, key=lambda port: port == leader)
        workloads = [stack.enter_context(Workload(name, ports, jobs)) for name in names]
        return all([workload.report() for workload in workloads])


def run_with_kills(name, jobs):
    """Two kills in three are of the leader."""
    with (
        harness.Cluster(3) as cluster,
        Workload(name, cluster.ports, jobs, True) as workload,
    ):
        for kills in itertools.count():
            if workload.has_ended(KILL_INTERVAL_SECONDS):
                break
            cluster.restart((leader_of(cluster) + (kills % 3 == 2)) % 3, down_seconds=0.5)
        has_passed = workload.report(f"with {jobs} jobs and {kills} kills")
    # A fast machine finishes the jobs before enough kills, and so needs more of them.
    return has_passed and (kills >= KILLS_MIN or run_with_kills(name, 2 * jobs))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", help=", ".join(WORKLOADS))
    parser.add_argument("--jobs", type=int, help="default: 30, or 10000 with --kills")
    parser.add_argument("--kills", action="store_true", help="kill a server every few seconds")
    parser.add_argument("--install", action="store_true", help="only install the libraries")
    arguments = parser.parse_args()
    available = WITH_SENTINEL if arguments.kills else list(WORKLOADS)
    if not set(arguments.names) <= set(available):
        parser.error(f"choose among {', '.join(available)}")
    names = arguments.names or available
    install()
    if arguments.install:
        return 0
    if arguments.kills:
        return not all([run_with_kills(name, arguments.jobs or 10_000) for name in names])
    return not run_together(names, arguments.jobs or 30)


if __name__ == "__main__":
    sys.exit(main())
