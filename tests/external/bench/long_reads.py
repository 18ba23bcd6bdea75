#!/usr/bin/env python3
"""Measures a bystander's GET beside one client's endless long reads, on any Redis-protocol server.

Use an empty server. The script writes keys that start with `long-reads:`, and then deletes them.
"""

import argparse
import multiprocessing
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

import harness

PREFIX = "long-reads:"
HASH, LIST = PREFIX + "hash", PREFIX + "list"
READS = [("KEYS", PREFIX + "*"), ("HGETALL", HASH), ("SORT_RO", LIST)]
BATCH = 1000
INTERVAL_SECONDS = 0.001


class Client(harness.Client):
    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        super().__init__(int(port), host=host.strip("[]"))

    def read_header(self, command):
        line = self.input.readline()
        if not line or line.startswith((b"-", b"$-1")):
            raise SystemExit(f"{command} failed: {line.decode().strip() or 'disconnected'}")
        return line

    def call(self, *words):
        self.send([words])
        if self.read_header(words[0]).startswith(b"$"):
            self.input.readline()


def read_forever(address, words, count):
    """A PING marks the end of each reply, because parsing would leave the server idle."""
    client = Client(address)
    while True:
        client.send([words, ["PING"]])
        tail = client.read_header(words[0])
        while not tail.endswith(b"+PONG\r\n"):
            if not (data := client.input.read1(1 << 20)):
                raise SystemExit(f"{words[0]} failed: disconnected")
            tail = tail[-7:] + data[-7:]
        count.value += 1


def measure(client, seconds):
    """Counts a stall for every GET that was due during it, to avoid coordinated omission."""
    latencies, end = [], time.perf_counter() + seconds
    while (start := time.perf_counter()) < end:
        client.call("GET", PREFIX + "0")
        latency = time.perf_counter() - start
        while latency > 0:
            latencies.append(latency * 1000)
            latency -= INTERVAL_SECONDS
        time.sleep(-latency)
    latencies.sort()
    return "".join(f"{latencies[len(latencies) * it // 100]:10.2f}" for it in (50, 99))


def measure_beside(words, client, options):
    count = multiprocessing.RawValue("q")
    arguments = (options.address, words, count)
    reader = multiprocessing.Process(target=read_forever, args=arguments, daemon=True)
    reader.start()
    while count.value == 0 and reader.is_alive():
        time.sleep(0.01)
    before, percentiles = count.value, measure(client, options.seconds)
    if not reader.is_alive():
        raise SystemExit("the long reader has ended early")
    reader.terminate()
    reader.join()
    print(f"{words[0]:10}{percentiles}{count.value - before:12}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("address", help="HOST:PORT")
    parser.add_argument("--elements", type=int, default=200_000, help="in each long read")
    parser.add_argument("--seconds", type=float, default=5, help="for each command")
    options = parser.parse_args()
    client, numbers = Client(options.address), range(options.elements)
    batches = [numbers[at : at + BATCH] for at in numbers[::BATCH]]
    try:
        for batch in batches:
            pairs = [word for it in batch for word in (f"{PREFIX}{it}", it)]
            client.call("MSET", *pairs)
            client.call("HSET", HASH, *pairs)
            client.call("RPUSH", LIST, *(it * 7919 % len(numbers) for it in batch))
        print(f"{'beside':10}{'p50 ms':>10}{'p99 ms':>10}{'long reads':>12}")
        print(f"{'nothing':10}{measure(client, options.seconds)}", flush=True)
        for words in READS:
            measure_beside(words, client, options)
    finally:
        for batch in batches:
            client.call("DEL", HASH, LIST, *(f"{PREFIX}{it}" for it in batch))


if __name__ == "__main__":
    main()
