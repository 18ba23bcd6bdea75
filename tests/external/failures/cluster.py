"""Three servers at the ports of `./run_cluster.sh 3`, configured in the working directory."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

import manual
import redis
from harness import Servers, wait_for
from redis.backoff import NoBackoff
from redis.retry import Retry

FIRST_PORTS = {"client": 7000, "peer": 7100, "http": 7200, "sentinel": 7300}


class Cluster(Servers):
    def __init__(self, binary, mode):
        self.options = manual.REDIS_PY_TLS if mode == "tls" else {}
        # On a shared disk, another program's writes would add failures that nobody has planned.
        os.mkdir("data")
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "data"], check=True)
        ports = [self.ports(place) for place in (1, 2, 3)]
        super().__init__(binary, ".", "failures", ports, self.settings(mode))
        if mode == "tls":
            Path("password").touch(mode=0o600)
            Path("password").write_text(manual.PASSWORD)
            self.tool("certs")
        self.init()
        for place in self.places:
            self.start(place)
        self.wait_until_ready()
        # The first failure then takes the clients' master and their first sentinel at once.
        self.tool("leader", "transfer", 1)

    def settings(self, mode):
        text = "[teaching]\nfaults = true\n"
        if mode == "cluster":
            text += "[redis]\ncluster_mode = true\n"
        if mode == "tls":
            text += '[tls]\n[auth]\npassword_file = "password"\n'
        return text

    def ports(self, place):
        return {name: first + place for name, first in FIRST_PORTS.items()}

    def call(self, place, *command):
        options = {"socket_timeout": 20, "retry": Retry(NoBackoff(), 0), **self.options}
        with redis.Redis("127.0.0.1", self.ports(place)["client"], **options) as client:
            return client.execute_command(*command)

    def wait_until_writable(self, place):
        def write():
            with contextlib.suppress(redis.RedisError):
                return self.call(place, "SET", "probe", "x")

        assert wait_for(write, 60), f"server {place} accepts no writes"

    def leader(self):
        def leaders():
            return [it for it in self.places if self.call(it, "ROLE")[0] == b"master"]

        return wait_for(leaders, 30)[0]

    def place_behind_proxy(self):
        with redis.Redis("127.0.0.1", socket_timeout=20) as client:
            return int(client.client_info()["laddr"][-1])

    def wait_until_ready(self):
        self.tool("status", "--wait-ready", 60)

    def start_with_empty_disk(self, place):
        shutil.rmtree(f"data/{place}")
        self.start(place, "--join")
