#!/usr/bin/env python3
"""ioredis keeps its queued commands and subscriptions while a server starts slowly."""

import os
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from paths import PROGRAMS, ROOT, TARGET

import harness


class SlowStart(unittest.TestCase):
    def run_clients(self, *password):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        Path(directory, "password").write_text("".join(password))
        settings = '[auth]\npassword_file = "password"' if password else ""
        ports = harness.free_server_ports(2)
        servers = harness.Servers(harness.binary(), directory, "slow", ports, settings)
        self.addCleanup(servers.kill_all)
        servers.start(1, "--bootstrap")
        self.assertTrue(harness.wait_for(lambda: "listening" in servers.log(1).read_text(), 30))
        environment = {**os.environ, "NODE_PATH": TARGET / "clients/node/node_modules"}
        clients = []
        for name in ("ioredis-5", "ioredis"):
            command = ["node", PROGRAMS / "slow_start.js", name, str(ports[0]["client"]), *password]
            clients.append(subprocess.Popen(command, env=environment))
            self.addCleanup(clients[-1].kill)
        # This outlasts the first second, in which nobody is refused, and four quick attempts.
        time.sleep(5)
        servers.start(2, "--bootstrap")
        self.assertEqual([client.wait(60) for client in clients], [0, 0])

    def test_without_a_password(self):
        self.run_clients()

    def test_with_a_password(self):
        self.run_clients("a-long-enough-password")


if __name__ == "__main__":
    subprocess.run([ROOT / "tests/clients/run", "--install", "--only", "ioredis"], check=True)
    unittest.main()
