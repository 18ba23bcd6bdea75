#!/usr/bin/env python3
"""Beside idle connections, a distant client uploads about as fast as with the last release.

The program runs in a network namespace of its own. A TUN device stands in for the long link,
because a relay would hide the server's TCP window from the client.
"""

import collections
import fcntl
import os
import select
import socket
import struct
import subprocess
import sys
import threading
import time

import servers
from released import last_release

ROUND_TRIP_SECONDS = 0.04
NEAR, FAR = "192.0.2.1", "192.0.2.2"
IDLE_CONNECTIONS = 100
SLOWDOWN_MAX = 2

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000


def reflect(device):
    """Returns each packet for FAR half a round trip later, as if FAR had sent it."""
    addresses = socket.inet_aton(FAR) + socket.inet_aton(NEAR)
    in_flight = collections.deque()
    while True:
        timeout = max(0, in_flight[0][0] - time.monotonic()) if in_flight else None
        if select.select([device], [], [], timeout)[0]:
            packet = os.read(device, 65536)
            if packet[16:20] == addresses[:4]:
                due = time.monotonic() + ROUND_TRIP_SECONDS / 2
                in_flight.append((due, packet[:12] + addresses + packet[20:]))
        while in_flight and in_flight[0][0] <= time.monotonic():
            os.write(device, in_flight.popleft()[1])


def start_link():
    device = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH", b"long", IFF_TUN | IFF_NO_PI))
    commands = f"""link set lo up
        address add {NEAR} peer {FAR} dev long
        link set long mtu 16000 txqueuelen 10000 up"""
    subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)
    threading.Thread(target=reflect, args=[device], daemon=True).start()


def upload(client, mib):
    start = time.monotonic()
    replies = client.pipeline([("SET", key, bytes(1 << 16)) for key in range(16 * mib)])
    assert set(replies) == {("+", b"OK")}, set(replies)
    return time.monotonic() - start


def distant_seconds(program, memory_mib):
    cluster = servers.Cluster(1, program=program, memory_mib=memory_mib)
    [port] = cluster.ports
    cluster.launcher += ["env", "RAFT_NO_PASSWORD=yes", f"RAFT_SERVER_CLIENT_LISTEN=0.0.0.0:{port}"]
    with cluster:
        pool = [servers.Client(port) for _ in range(IDLE_CONNECTIONS)]
        for client in pool:
            upload(client, 4)
        client = servers.Client(port, host=FAR)
        return min(upload(client, 16) for _ in range(4))


def main():
    start_link()
    failures = 0
    for memory_mib in [512, 1024]:
        seconds = distant_seconds(None, memory_mib)
        name, program = last_release()
        old_seconds = distant_seconds(program, memory_mib)
        is_slow = seconds > SLOWDOWN_MAX * old_seconds
        failures += is_slow
        result = f"{memory_mib} MiB: {seconds:.2f} s, and {old_seconds:.2f} s with {name}"
        print(f"FAILED  {result}" if is_slow else result, flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    if sys.argv[1:] != ["--isolated"]:
        command = [sys.executable, "-B", __file__, "--isolated"]
        os.execvp("unshare", ["unshare", "--map-root-user", "--net", *command])
    sys.exit(main())
