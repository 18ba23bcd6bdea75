#!/usr/bin/env python3
"""Libraries get through a slow start of a server as they get through the loading of a Redis."""

import contextlib
import os
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from paths import PROGRAMS, ROOT, TARGET

import harness

PASSWORD = "a-long-enough-password"
PYTHON = TARGET / "clients/redis-py-8.2.1/bin/python"
NODE_PACKAGES = ["ioredis-4", "ioredis-5", "ioredis", "redis"]
CLIENTS = [
    *(["node", PROGRAMS / "slow_start.js", name] for name in NODE_PACKAGES),
    *([PYTHON, PROGRAMS / "slow_start.py", protocol] for protocol in "23"),
]


def is_loading(port):
    with contextlib.suppress(OSError):
        return harness.Client(port).call("PING")[0] == "-"


class SlowStart(unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory())

    def run_clients(self, port, password, end_start):
        self.assertTrue(harness.wait_for(lambda: is_loading(port), 30))
        environment = {**os.environ, "NODE_PATH": TARGET / "clients/node/node_modules"}
        clients = []
        for program in CLIENTS:
            command = [*program, str(port), *password]
            client = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True)
            clients.append(self.enterContext(client))
            self.addCleanup(client.kill)
        self.assertEqual({client.stdout.readline() for client in clients}, {"waiting\n"})
        # No connection may end in this time.
        time.sleep(2)
        end_start()
        self.assertEqual([client.wait(60) for client in clients], [0] * len(clients))

    def run_cluster(self, *password):
        Path(self.directory, "password").write_text("".join(password))
        settings = '[auth]\npassword_file = "password"' if password else ""
        ports = harness.free_server_ports(2)
        servers = harness.Servers(harness.binary(), self.directory, "slow", ports, settings)
        self.addCleanup(servers.kill_all)
        servers.start(1, "--bootstrap")
        port = ports[0]["client"]
        self.run_clients(port, password, lambda: servers.start(2, "--bootstrap"))

    def run_redis(self, *password):
        with harness.redis("--dir", self.directory, "--rdbcompression", "no") as port:
            keys = [("SET", key, bytes(1024)) for key in range(5000)]
            harness.Client(port).pipeline([*keys, ("SAVE",)])
        command = [harness.REDIS, "--port", str(port), "--bind", "127.0.0.1", "--save", ""]
        command += ["--dir", self.directory, "--requirepass", "".join(password)]
        command += ["--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024"]
        self.enterContext(harness.running(command))
        end_start = [("AUTH", "default", "".join(password)), ("CONFIG", "SET", "key-load-delay", 0)]
        self.run_clients(port, password, lambda: harness.Client(port).pipeline(end_start))

    def test_without_a_password(self):
        self.run_cluster()

    def test_with_a_password(self):
        self.run_cluster(PASSWORD)

    def test_redis_without_a_password(self):
        self.run_redis()

    def test_redis_with_a_password(self):
        self.run_redis(PASSWORD)


if __name__ == "__main__":
    subprocess.run([ROOT / "tests/clients/run", "--install"], check=True)
    unittest.main(warnings="ignore")
