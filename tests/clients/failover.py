"""Real clients in Sentinel and Cluster mode go on when their server fails.

usage: failover.py BINARY REDIS_PY_5_PYTHON REDIS_PY_8_PYTHON

Each scenario has a cluster of its own, and a writer process for each client. The scenarios run side
by side. A writer gets its task as JSON, and prints a line for each attempt: the port of its server
if it succeeded, or else the error. The first leader is first in its list of servers, which is the
hardest case: the client then loses its master and its sentinel at once.
"""

import itertools
import json
import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from report import Report, same

HERE = Path(__file__).resolve().parent
BINARY = sys.argv[1]
HOST = "127.0.0.1"
PASSWORD = "only-for-this-test"
SOCKET_TIMEOUT_S = 1

# The longest time that a client may go without a successful write.
PAUSE_S_MAX = {"kill -9": 2, "SIGSTOP": SOCKET_TIMEOUT_S + 2, "a partition": SOCKET_TIMEOUT_S + 2}

# The mode, the ports that clients are given, whether there are TLS and a password, and the
# failures in their order.
SCENARIOS = [
    ("sentinel", "client", False, ["SIGSTOP", "kill -9", "a partition"]),
    ("sentinel", "sentinel", True, ["kill -9", "SIGSTOP"]),
    ("cluster", "client", False, ["kill -9", "kill -9"]),
]

# A client has recovered after this many writes, so a second pause soon after the first counts too.
WRITES_AFTER_FAILURE = 20

# Below the ports of outgoing connections. No port is offered twice.
PORTS = iter(random.sample(range(10000, 32000), 1000))


def free_port():
    for port in PORTS:
        with socket.socket() as probe:
            try:
                probe.bind((HOST, port))
            except OSError:
                continue
        return port
    raise RuntimeError("no port is free")


def wait_for(condition, seconds):
    """The first true result of the condition, or its last false one."""
    deadline = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return result


def start(cleanup, command, **options):
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, **options)
    cleanup.callback(process.wait)
    cleanup.callback(process.kill)
    return process


class Cluster:
    """Three servers, which are known by their client ports."""

    def __init__(self, cleanup, mode, is_secure):
        self.cleanup = cleanup
        self.directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        self.ports = [free_port() for _ in range(3)]
        self.sentinel_ports = {port: free_port() for port in self.ports}
        self.processes = {}
        self.secure = self.make_credentials() if is_secure else None
        settings = '[cluster]\nid = "failover"\n[teaching]\nfaults = true\n'
        if mode == "cluster":
            settings += "[redis]\ncluster_mode = true\n"
        if is_secure:
            settings += '[tls]\nclient_certificates = true\n[auth]\npassword_file = "password"\n'
        for place, port in enumerate(self.ports, 1):
            settings += f'[[server]]\nid = {place}\ndata = "{place}"\nclient = "{HOST}:{port}"\n'
            settings += f'peer = "{HOST}:{free_port()}"\n'
            settings += f'sentinel = "{HOST}:{self.sentinel_ports[port]}"\n'
        (self.directory / "cluster.toml").write_text(settings)
        for port in self.ports:
            subprocess.run(self.command("init", port), check=True, capture_output=True)
            self.serve(port)

    def make_credentials(self):
        tls = self.directory / "tls"
        tls.mkdir()
        script = HERE / "openssl_certs.sh"
        subprocess.run([script, tls, "failover"], check=True, capture_output=True)
        (self.directory / "password").touch(mode=0o600)
        (self.directory / "password").write_text(PASSWORD)
        files = {"ca": "ca.pem", "cert": "client.pem", "key": "client.key"}
        return {name: str(tls / file) for name, file in files.items()} | {"password": PASSWORD}

    def place(self, port):
        return str(self.ports.index(port) + 1)

    def command(self, verb, port):
        return [BINARY, verb, "--config", self.directory / "cluster.toml", "--id", self.place(port)]

    def serve(self, port):
        with open(self.directory / f"{port}.log", "a") as log:
            command = self.command("serve", port)
            self.processes[port] = start(self.cleanup, command, stdout=log, stderr=log)

    def cli(self, port, *arguments):
        """The lines that redis-cli prints."""
        command, environment = ["redis-cli", "-h", HOST, "-p", str(port)], dict(os.environ)
        if files := self.secure:
            command += ["--tls", "--cacert", files["ca"], "--cert", files["cert"]]
            command += ["--key", files["key"]]
            environment["REDISCLI_AUTH"] = PASSWORD
        options = {"env": environment, "capture_output": True, "text": True, "timeout": 20}
        return subprocess.run([*command, *arguments], check=False, **options).stdout.split()

    def master(self):
        """The port that all servers name, once they do."""

        def agreed():
            query = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"]
            first, *others = (self.cli(port, *query) for port in self.ports)
            return first[:1] == [HOST] and others == [first, first] and int(first[1])

        port = wait_for(agreed, 20)
        assert port, "the servers do not agree on a master"
        return port

    def fail(self, port, failure):
        """Returns the function that ends the failure."""
        process = self.processes[port]
        if failure == "kill -9":
            process.kill()
            process.wait()
            return lambda: self.serve(port)
        if failure == "SIGSTOP":
            process.send_signal(signal.SIGSTOP)
            return lambda: process.send_signal(signal.SIGCONT)
        self.cli(port, "FAULT", "PARTITION", self.place(port))
        return lambda: self.cli(port, "FAULT", "HEAL")


class Writer:
    """A client's process, and what it has printed."""

    def __init__(self, cleanup, client, program, task):
        self.client = client
        self.writes = []  # the time and the port of each
        self.last_error = None
        command = [*program, json.dumps(task | {"client": client})]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        output = start(cleanup, command, **options).stdout
        threading.Thread(target=self.read, args=[output], daemon=True).start()

    def read(self, output):
        for line in map(str.strip, output):
            if line.isdigit():
                self.writes.append((time.monotonic(), int(line)))
            else:
                self.last_error = line

    def port(self):
        return self.writes[-1][1] if self.writes else None

    def longest_pause(self, since):
        """In seconds; None until the client has recovered."""
        times = [at for at, _ in self.writes if at > since]
        if len(times) < WRITES_AFTER_FAILURE:
            return None
        return max(later - earlier for earlier, later in itertools.pairwise([since, *times]))


def start_writers(cluster, programs, mode, port_kind, timeout_s):
    """Returns the writers once each has written."""
    master = cluster.master()
    ports = sorted(cluster.ports, key=lambda port: port != master)
    if port_kind == "sentinel":
        ports = [cluster.sentinel_ports[port] for port in ports]
    task = {
        "mode": mode,
        "servers": [{"host": HOST, "port": port} for port in ports],
        "secure": cluster.secure,
        "timeout_ms": timeout_s * 1000,
    }
    writers = [Writer(cluster.cleanup, *client, task) for client in programs.items()]
    wait_for(lambda: all(len(writer.writes) > 5 for writer in writers), 30)
    return writers


def survive(cluster, writers, failure, limit_s):
    """Makes the master fail. Returns each client's pause, and what was wrong, if anything."""
    victim = cluster.master()
    wait_for(lambda: all(writer.port() == victim for writer in writers), 3)
    before = [writer.port() for writer in writers]
    since = time.monotonic()
    repair = cluster.fail(victim, failure)
    wait_for(lambda: all(it.longest_pause(since) and it.port() != victim for it in writers), 15)
    results = {}
    for writer, port in zip(writers, before, strict=True):
        pause, problem = writer.longest_pause(since), None
        if port != victim:
            problem = f"it used port {port}, and the master had {victim}: {writer.last_error}"
        elif pause is None or pause > limit_s or writer.port() == victim:
            problem = f"the limit is {limit_s} s; last error: {writer.last_error}"
        results[writer.client] = ("no write" if pause is None else f"{pause:.2f} s", problem)
    repair()
    return results


def run_scenario(mode, port_kind, is_secure, failures):
    """The name of each check, and what was wrong, if anything."""
    python_5, python_8 = sys.argv[2:]
    programs = {
        "redis-py 5": [python_5, HERE / "failover_writer.py"],
        "redis-py 8": [python_8, HERE / "failover_writer.py"],
        "ioredis": ["node", HERE / "node/failover_writer.js"],
        "node-redis": ["node", HERE / "node/failover_writer.js"],
    }
    checks = []
    with ExitStack() as cleanup:
        cluster = Cluster(cleanup, mode, is_secure)
        writers = start_writers(cluster, programs, mode, port_kind, SOCKET_TIMEOUT_S)
        setting = f"{mode} mode, {port_kind} ports{', secure' if is_secure else ''}"
        for number, failure in enumerate(failures, 1):
            results = survive(cluster, writers, failure, PAUSE_S_MAX[failure])
            for client, (pause, problem) in results.items():
                checks.append(
                    (f"{client}, {setting}, failure {number}, {failure}: {pause}", problem)
                )
        if mode == "cluster":
            cluster.master()
            replies = [cluster.cli(port, "-c", "INCR", "cli") for port in cluster.ports]
            checks.append(("redis-cli -c", None if replies == [["1"], ["2"], ["3"]] else replies))
    return checks


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))  # the scenarios still clean up
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda scenario: run_scenario(*scenario), SCENARIOS))
    report = Report("failover")
    for scenario, checks in zip(SCENARIOS, results, strict=True):
        # A busy machine delays clients and causes elections, so a miss is tried again, alone.
        if missed := [f"{name}: {problem}" for name, problem in checks if problem]:
            print(f"again   [failover] {'; '.join(missed)}", flush=True)
            checks = run_scenario(*scenario)
        for name, problem in checks:
            report.check(name, same, problem, None)
    report.end()


if __name__ == "__main__":
    main()
