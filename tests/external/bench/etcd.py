#!/usr/bin/env python3
"""Compares three of our servers with three etcd members on Linux, with default settings.

Both stores get the same 256-byte value under a single key, because h2load repeats one request.
Each client has its own connection to the leader and one request in flight. Reads are linearizable.
"""

import argparse
import csv
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

import harness

PACKAGES = {"etcd": "etcd-server", "h2load": "nghttp2-client", "redis-benchmark": "redis-tools"}
HOST, OUR_PORTS, ETCD_PORTS = "127.0.0.1", (26401, 26402, 26403), (26421, 26422, 26423)
LOADS = [("writes", 1), ("writes", 64), ("reads", 64)]
KEY, VALUE = "key", "x" * 256
# Protocol Buffers: each field is a tag, a varint length and the bytes.
RANGE = b"\x0a\x03" + KEY.encode()
PUT = RANGE + b"\x12\x80\x02" + VALUE.encode()


def run(*words: object) -> str:
    result = subprocess.run([str(it) for it in words], capture_output=True, text=True)
    if result.returncode != 0:
        raise OSError(f"{words[0]} failed: {result.stderr or result.stdout}")
    return result.stdout


def find_number(pattern: str, text: str) -> float:
    if not (match := re.search(pattern, text, re.MULTILINE)):
        raise OSError(f"cannot find {pattern} in: {text[:1000]}")
    return float(match[1])


def etcd_metric(port: int, name: str) -> float:
    with closing(HTTPConnection(HOST, port, timeout=10)) as connection:
        connection.request("GET", "/metrics")
        return find_number(rf"^{name} (\S+)", connection.getresponse().read().decode())


def start_servers(stack: ExitStack, binary: str) -> dict[int, subprocess.Popen[bytes]]:
    for port in (it + offset for it in OUR_PORTS + ETCD_PORTS for offset in (0, 10)):
        socket.create_server((HOST, port)).close()  # Otherwise another server could get the load.
    environment = {"PATH": os.environ["PATH"]}  # Both stores take settings from other variables.
    ports = [{"client": it, "peer": it + 10} for it in OUR_PORTS]
    ours = harness.Servers(binary, ".", "bench", ports)
    stack.callback(ours.kill_all)
    for place in ours.places:
        ours.start(place, "--bootstrap", environment=environment)
    commands, servers = {}, dict(zip(OUR_PORTS, ours.processes.values(), strict=True))
    members = ",".join(f"{it}=http://{HOST}:{it + 10}" for it in ETCD_PORTS)
    for port in ETCD_PORTS:
        client, peer = f"http://{HOST}:{port}", f"http://{HOST}:{port + 10}"
        commands[port] = ["etcd", f"--name={port}", f"--initial-cluster={members}"]
        commands[port] += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        commands[port] += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
    for port, command in commands.items():
        with open(f"{port}.log", "w") as log:
            servers[port] = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
        stack.callback(servers[port].wait)
        stack.callback(servers[port].kill)
    return servers


def find_leader(ports: tuple[int, ...], is_leader: Callable[[int], bool]) -> int:
    for port in ports * 50:
        with suppress(OSError):
            if is_leader(port):
                return port
        time.sleep(0.05)
    logs = "\n".join(it.read_text()[-1000:] for it in sorted(Path().glob("*.log")))
    raise OSError(f"no leader on the ports {ports}: {logs}")


def measure_ours(kind: str, clients: int, count: int) -> tuple[float, float]:
    """Returns the rate and the p99 in ms. redis-benchmark fails at an error, but not at a miss."""
    port = find_leader(OUR_PORTS, lambda it: "master" in run("redis-cli", "-p", it, "ROLE"))
    words = ("SET", KEY, VALUE) if kind == "writes" else ("GET", KEY)
    before = find_number(r"^keyspace_hits:(\d+)", run("redis-cli", "-p", port, "INFO"))
    output = run("redis-benchmark", "-p", port, "-c", clients, "-n", count, "--csv", *words)
    hits = find_number(r"^keyspace_hits:(\d+)", run("redis-cli", "-p", port, "INFO")) - before
    if kind == "reads" and hits < count:
        raise OSError(f"only {hits:.0f} of our {count} reads found the key")
    row = next(csv.DictReader(output.splitlines()))
    return float(row["rps"]), float(row["p99_latency_ms"])


def measure_etcd(kind: str, clients: int, count: int) -> tuple[float, float]:
    """A failed gRPC call also has HTTP status 200, so h2load's count of successes is no proof."""
    port = find_leader(ETCD_PORTS, lambda it: etcd_metric(it, "etcd_server_is_leader") == 1)
    method, message = ("Put", PUT) if kind == "writes" else ("Range", RANGE)
    Path("request").write_bytes(b"\0" + len(message).to_bytes(4, "big") + message)
    Path("latencies").write_text("")
    successes = f'grpc_server_handled_total.grpc_code="OK",grpc_method="{method}".*'
    counter = "etcd_debugging_mvcc_current_revision" if kind == "writes" else successes
    before = etcd_metric(port, counter)
    flags = ["-Hcontent-type:application/grpc", "-Hte:trailers", "--log-file=latencies"]
    url = f"http://{HOST}:{port}/etcdserverpb.KV/{method}"
    output = run("h2load", "-c", clients, "-n", count, "--data=request", *flags, url)
    if (done := etcd_metric(port, counter) - before) != count:
        raise OSError(f"etcd executed {done:.0f} of {count} {kind}")
    if kind == "reads" and find_number(r"\((\d+)\) data", output) < count * len(VALUE):
        raise OSError("etcd's reads did not return the value")
    latencies_us = sorted(int(it.split()[2]) for it in Path("latencies").read_text().splitlines())
    return find_number(r"([\d.]+) req/s", output), latencies_us[count * 99 // 100] / 1000


def sync_ms() -> float:
    """The median time that the disk takes to sync one appended value."""
    times = []
    with open("syncs", "wb", buffering=0) as file:
        for _ in range(200):
            file.write(VALUE.encode())
            start = time.perf_counter()
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - start)
    return 1000 * median(times)


def compare(kind: str, clients: int, count: int, rounds: int) -> None:
    """The first round is a warm-up. The order alternates, so that drift favors neither store."""
    rows, order = [], [measure_ours, measure_etcd]
    for _ in range(1 + rounds):
        results = {measure: measure(kind, clients, count) for measure in order}
        ours, etcd = results[measure_ours], results[measure_etcd]
        rows.append((*ours, *etcd, ours[0] / etcd[0]))
        order.reverse()
    medians = map(median, zip(*rows[1:], strict=True))
    print("{:6}{:9}{:9.0f}{:9.2f}{:9.0f}{:9.2f}{:9.2f}".format(kind, clients, *medians), flush=True)


def main(stack: ExitStack) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath, help="a release build of raft-server")
    parser.add_argument("--rounds", type=int, default=5, help="for each load")
    parser.add_argument("--requests", type=int, default=500, help="per client and round")
    parser.add_argument("--directory", type=os.path.abspath, default=".", help="on a real disk")
    options = parser.parse_args()
    if min(options.rounds, options.requests) < 1:
        parser.error("--rounds and --requests must be positive")
    if missing := [package for tool, package in PACKAGES.items() if not shutil.which(tool)]:
        raise OSError(f"tools are missing; on Debian, run: apt install {' '.join(missing)}")
    if run("stat", "-f", "-c%T", options.directory).strip() in ("tmpfs", "ramfs"):
        raise OSError(f"{options.directory} is in memory; give a --directory on a disk")
    print(*(run(it, "--version").splitlines()[0] for it in (options.binary, "etcd")), sep="\n")
    os.chdir(stack.enter_context(tempfile.TemporaryDirectory(dir=options.directory)))
    print(f"A sync of the disk takes {sync_ms():.2f} ms")
    servers = start_servers(stack, options.binary)
    print(f"A single key, {len(VALUE)}-byte values, medians of {options.rounds} rounds")
    print("load    clients   ours/s   p99 ms   etcd/s   p99 ms    ratio")
    for kind, clients in LOADS:
        compare(kind, clients, clients * options.requests, options.rounds)
    if exited := [port for port, server in servers.items() if server.poll() is not None]:
        raise OSError(f"the results are invalid: the servers on the ports {exited} have exited")


if __name__ == "__main__":
    for stop_signal in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop_signal, lambda number, _: sys.exit(128 + number))
    try:
        with ExitStack() as cleanup:
            main(cleanup)
    except OSError as error:
        sys.exit(str(error))
