"""Runs a program, and follows what it prints.

A program prints `ok` whenever it has made progress, and exits if it sees a broken promise. Other
lines only go to its log.
"""

import itertools
import os
import re
import subprocess
import threading
import time
from pathlib import Path


class Program:
    """`row` names its limits in the manual. It sleeps for `interval_s` between two steps."""

    def __init__(self, name, row, command, interval_s=0.5):
        self.name, self.row, self.interval_s = name, row, interval_s
        self.log = Path(f"{name}.log")
        # A writer pushes the number N to this list, and then prints `ok N` or `error: …`.
        self.key = f"written/{name}"
        variables = {"WRITER_KEY": self.key, "WRITER_INTERVAL_MS": str(round(interval_s * 1000))}
        self.progress = []
        self.numbers = {"ok": [], "queued": [], "exit": []}
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "errors": "replace"}
        self.process = subprocess.Popen(command, env=os.environ | variables, **options)
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        with open(self.log, "w", buffering=1) as log:
            for line in self.process.stdout:
                log.write(f"{time.strftime('%T')} {line}")
                # A line may follow part of another process's line.
                if match := re.search(r"(ok|queued|exit)( \d+)?$", line):
                    word, number = match.groups()
                    if word == "ok":
                        self.progress.append(time.monotonic())
                    if number:
                        self.numbers[word].append(int(number))

    def has_ended(self):
        return self.process.poll() is not None

    def has_progressed(self, since):
        return bool(self.progress) and self.progress[-1] > since

    def longest_pause_s(self, since):
        earlier = [at for at in self.progress if at <= since] or [since]
        times = [earlier[-1], *(at for at in self.progress if at > since), time.monotonic()]
        return max(0, max(b - a for a, b in itertools.pairwise(times)) - self.interval_s)

    def problems(self, failure):
        if self.has_ended():
            yield f"has ended with code {self.process.returncode}"

    def last_errors(self):
        lines = self.log.read_text().splitlines()
        return [it[:200] for it in lines if not re.match(r"\S+ (ok|queued)", it)][-5:]


class Holder(Program):
    """Holds the key `held/NAME` under a lease."""


class LockCommand(Program):
    """The jobs print `ok TOKEN`, and the shell prints `exit CODE` when `lock` has ended."""

    def problems(self, failure):
        yield from super().problems(failure)
        tokens = list(self.numbers["ok"])
        if tokens != sorted(tokens):
            yield "ran a job after its successor had started"
        # The outage is longer than the TTL, so `lock` must stop its job.
        codes, self.numbers["exit"] = self.numbers["exit"], []
        if codes != ([13] if failure == "majority-down" else []):
            yield f"has had the exit codes {codes}"


class Queue(Program):
    """Prints `queued N` when job N is acknowledged, and `ok N` when it runs.

    `in_flight` is a command that lists the jobs which the library will deliver again much later.
    """

    def __init__(self, name, command, in_flight=None):
        super().__init__(name, "Job queues", command, interval_s=1)
        self.in_flight = in_flight

    def missing(self, cluster, jobs):
        missing = set(jobs) - set(self.numbers["ok"])
        if missing and self.in_flight:
            missing -= set(
                map(int, re.findall(r"job-(\d+)", str(cluster.call(1, *self.in_flight))))
            )
        return sorted(missing)
