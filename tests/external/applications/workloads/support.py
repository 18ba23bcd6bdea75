"""What the Python workloads share. run.py sets the environment, and the working directory."""

import contextlib
import os
import subprocess
import sys
import time

PORTS = [int(port) for port in os.environ["WORKLOAD_PORTS"].split(",")]
JOBS = int(os.environ["WORKLOAD_JOBS"])
DATABASE = int(os.environ["WORKLOAD_DATABASE"])
URL = f"redis://127.0.0.1:{PORTS[0]}/{DATABASE}"

# How long a workload may make no progress.
STALL_SECONDS = 40


@contextlib.contextmanager
def worker(*module_and_arguments):
    process = subprocess.Popen([sys.executable, "-m", *module_and_arguments])
    try:
        yield
    finally:
        process.kill()  # run.py ends its children


def record(number):
    """Notes outside the cluster that a job has run."""
    with open("completed", "a") as file:
        file.write(f"{number}\n")


def completed():
    with open("completed", "a+") as file:
        file.seek(0)
        return [int(line) for line in file]


def wait_for_jobs(numbers):
    """Returns those that have not run when the worker stops making progress."""
    missing, deadline = set(numbers), time.monotonic() + STALL_SECONDS
    while missing and time.monotonic() < deadline:
        time.sleep(0.1)
        if (still_missing := missing - set(completed())) != missing:
            missing, deadline = still_missing, time.monotonic() + STALL_SECONDS
    return sorted(missing)


def expect_each_job_once():
    assert wait_for_jobs(range(JOBS)) == []
    assert sorted(completed()) == list(range(JOBS))
