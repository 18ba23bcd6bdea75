"""One mode: starts the programs, causes each failure in turn, and checks the manual's promises.

usage: scenario.py BINARY short|whole MODE FAILURE…
"""

import os
import subprocess
import sys
import time

import manual
import planned
import proxied_celery
import workload
from cluster import Cluster, wait_for
from failures import FAILURES
from observers import Holder, Queue

# A lease that is not renewed ends within its TTL and the time that its holder gets to reconnect.
FAILURE_S_MIN = 10 + 3
# Together, the two exceed every limit in the manual, but not the time for which a disk can hang.
RESUME_S_MAX = 40
START_S_MAX = 120
# The whole form needs a quiet machine. The short form also runs on an unoptimized build.
CLIENT_MARGIN_S = {"whole": 0, "short": 3}


class Scenario:
    def __init__(self, binary, form, mode):
        self.client_margin_s = CLIENT_MARGIN_S[form]
        self.mode, self.has_failed = mode, False
        self.cluster = Cluster(binary, mode)
        self.programs = workload.start(self.cluster, mode, form == "whole")
        self.holders = [it for it in self.programs if isinstance(it, Holder)]
        self.report("all programs start", self.wait_for_progress(START_S_MAX))
        self.keys = self.held_keys()
        assert all(value for value, _ in self.keys.values()), self.keys

    def report(self, title, problems):
        verdict = "FAILED" if problems else "ok    "
        lines = [f"{verdict}  {time.strftime('%T')} [{self.mode}] {title}"]
        for program in dict(problems):
            lines += [f"        {it.name} {problem}" for it, problem in problems if it is program]
            lines += [f"            {it}" for it in program.last_errors()]
        print("\n".join(lines) + "\n", end="")
        self.has_failed |= bool(problems)

    def wait_for_progress(self, seconds):
        """Returns the problems. A program that has just made its step need not make another."""
        now = time.monotonic()

        def stuck():
            return [it for it in self.programs if not it.has_progressed(now - it.interval_s)]

        wait_for(lambda: all(it.has_ended() for it in stuck()), seconds)
        return [(it, "makes no progress") for it in stuck()]

    def held_keys(self):
        """With their versions, so a key that was lost and taken again differs."""
        return {it: self.cluster.call(1, "GETV", f"held/{it.name}") for it in self.holders}

    def survive(self, failure):
        for place in self.cluster.places:  # or each restart would take longer than the last
            self.cluster.call(place, "RAFT", "SNAPSHOT")
        if self.mode == "proxy":  # the failures choose their server by its role
            self.cluster.tool("leader", "transfer", self.cluster.place_behind_proxy())
        if self.mode == "unannounced":  # ioredis subscribes again only after a minute
            for place in self.cluster.places:
                assert self.cluster.call(place, "CLIENT", "KILL", "TYPE", "pubsub") > 0
        since = time.monotonic()
        with FAILURES[failure](self.cluster) as outage_s:
            time.sleep(FAILURE_S_MIN)
            problems = self.wait_for_progress(RESUME_S_MAX)
        self.cluster.wait_until_ready()
        stuck = dict(self.wait_for_progress(RESUME_S_MAX))
        problems += [(it, "makes no progress after the repair") for it in stuck]

        before, self.keys = self.keys, self.held_keys()
        problems += [(it, "has lost its key") for it in before if before[it] != self.keys[it]]
        pauses = []
        for program in self.programs:
            problems += [(program, it) for it in program.problems(failure)]
            pause_s = max(0, program.longest_pause_s(since) - (outage_s or 0))
            pauses.append(f"{program.name} {pause_s:.1f}")
            margin_s = self.client_margin_s if program.row == "Clients" else 0
            if pause_s > (limit_s := manual.pause_s_max(program.row, failure) + margin_s):
                problems.append((program, f"has paused for more than {limit_s} s"))
        self.report(f"{failure}; pauses in seconds: {', '.join(pauses)}", problems)
        # Each later failure would wait for them in vain.
        self.programs = [it for it in self.programs if it not in stuck and not it.has_ended()]

    def check_jobs(self, queue):
        jobs = list(queue.numbers["queued"])
        wait_for(lambda: not queue.missing(self.cluster, jobs), RESUME_S_MAX)
        lost = queue.missing(self.cluster, jobs)
        ran = len(set(jobs) & set(queue.numbers["ok"]))
        title = f"{queue.name} loses none of {len(jobs)} jobs; {ran} have run"
        self.report(title, [(queue, f"has lost {lost}")] if lost or not jobs else [])

    def check_end_of_leases(self):
        def unaware():
            return [it for it in self.holders if "NOLEASE" not in it.log.read_text()]

        # The rivals have the newer leases, and must not get the locks.
        for lease in sorted(self.cluster.call(1, "LEASE", "LIST"), reverse=True):
            self.cluster.call(1, "LEASE", "REVOKE", lease)
        wait_for(lambda: not unaware(), RESUME_S_MAX)
        self.report("holders report a revoked lease", [(it, "does not") for it in unaware()])

    def check_cluster_cli(self):
        for place in self.cluster.places:
            command = ["redis-cli", "-c", "-p", f"700{place}", "INCR", "cli"]
            assert int(subprocess.check_output(command, timeout=20)) == place
        self.report("redis-cli -c", [])


def main(binary, form, mode, *failures):
    if os.getpid() != 1:
        sys.exit("this changes the firewall, so it needs the namespaces that run.py creates")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    if mode == "proxied-celery":
        return proxied_celery.check(Cluster(binary, mode))
    if mode == "planned":
        return planned.check(Cluster(binary, mode))
    scenario = Scenario(binary, form, mode)
    for failure in failures:
        scenario.survive(failure)
    for program in scenario.programs:
        if isinstance(program, Queue):
            scenario.check_jobs(program)
    if scenario.holders:
        scenario.check_end_of_leases()
    if mode == "cluster":
        scenario.check_cluster_cli()
    return scenario.has_failed


if __name__ == "__main__":
    os.environ["PATH"] += ":/usr/sbin"
    # redis-py would parse all the system's CAs for each connection, which starves a small machine.
    os.environ["SSL_CERT_FILE"] = "tls/ca.pem"
    sys.exit(main(*sys.argv[1:]))
