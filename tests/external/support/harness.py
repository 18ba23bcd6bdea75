"""What the Python suites share: ports, waiting, a RESP client, a Redis, and our servers.

For shell scripts, `harness.py port` prints a free port, and `harness.py init DIRECTORY NAME
SETTINGS` prepares three servers and prints their client addresses.
"""

import contextlib
import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
TARGET = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
REDIS = os.environ.get("REDIS_SERVER", "redis-server")


class Client:
    """A reply is a pair: its type byte as text, and its contents."""

    def __init__(self, port, protocol=2, host="127.0.0.1"):
        self.socket = socket.create_connection((host, port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        if protocol == 3:
            self.call("HELLO", 3)

    def call(self, *command):
        return self.pipeline([command])[0]

    def pipeline(self, commands):
        self.send(commands)
        return [self.read() for _ in commands]

    def send(self, commands):
        request = bytearray()
        for command in commands:
            request += b"*%d\r\n" % len(command)
            for word in command:
                word = word if isinstance(word, bytes) else str(word).encode()
                request += b"$%d\r\n%s\r\n" % (len(word), word)
        self.socket.sendall(request)

    def read(self):
        line = self.input.readline()
        if not line:
            raise ConnectionError("the server has closed the connection")
        kind, rest = chr(line[0]), line[1:-2]
        if kind in "$=" and rest != b"-1":
            return kind, self.input.read(int(rest) + 2)[:-2]
        if kind in "*~%>" and rest != b"-1":
            return kind, [self.read() for _ in range(int(rest) * (2 if kind == "%" else 1))]
        return kind, int(rest) if kind == ":" else None if kind in "$*_" else rest


def free_ports(count):
    """Below the ports that systems give to outgoing connections."""
    ports = []
    for port in random.SystemRandom().sample(range(10000, 32000), 1000):
        with contextlib.suppress(OSError), socket.socket() as probe:
            probe.bind(("127.0.0.1", port))
            ports.append(port)
        if len(ports) == count:
            return ports
    raise OSError("no free ports")


@contextlib.contextmanager
def running(command):
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


def wait_for(condition, seconds):
    """The first true result of the condition, or its last false one."""
    deadline = time.monotonic() + seconds
    while not (result := condition()) and time.monotonic() < deadline:
        time.sleep(0.05)
    return result


def wait_until_writable(port):
    def write():
        with contextlib.suppress(OSError):
            return Client(port).call("HDEL", "ready", "field")

    if not wait_for(lambda: write() == (":", 0), 30):
        raise TimeoutError(f"the server at port {port} accepts no writes: {write()}")


@contextlib.contextmanager
def redis(*options, program=REDIS):
    """Yields the port. REDIS_SERVER names another program than redis-server."""
    [port] = free_ports(1)
    with tempfile.TemporaryDirectory() as directory:
        settings = ["--port", str(port), "--bind", "127.0.0.1", "--save", "", "--dir", directory]
        with running([program, *settings, *options]):
            wait_until_writable(port)
            yield port


def binary():
    """RAFT_CLUSTER_BINARY, or else the build that run_cluster.sh uses."""
    if "RAFT_CLUSTER_BINARY" in os.environ:
        return os.path.abspath(os.environ["RAFT_CLUSTER_BINARY"])
    subprocess.run(["cargo", "build"], cwd=ROOT, check=True)
    return str(TARGET / "debug" / "raft-server")


def free_server_ports(size, has_http=False):
    names = ["client", "peer", "http"] if has_http else ["client", "peer"]
    ports = free_ports(len(names) * size)
    return [{name: ports.pop() for name in names} for _ in range(size)]


class Servers:
    """A cluster's files in a directory. `ports` has each server's ports, by their settings."""

    def __init__(self, binary, directory, name, ports, settings=""):
        self.binary, self.config = binary, Path(directory).resolve() / "cluster.toml"
        self.places, self.processes, self.launcher = range(1, len(ports) + 1), {}, []
        text = f'[cluster]\nid = "{name}"\n{settings}\n'
        for place, own_ports in enumerate(ports, 1):
            text += f'[[server]]\nid = {place}\ndata = "data/{place}"\n'
            text += "".join(f'{key} = "127.0.0.1:{port}"\n' for key, port in own_ports.items())
        self.config.write_text(text)

    def tool(self, *arguments):
        command = [self.binary, *map(str, arguments)]
        result = subprocess.run(command, cwd=self.config.parent, capture_output=True, text=True)
        assert result.returncode == 0, result

    def init(self):
        for place in self.places:
            self.tool("init", "--id", place)

    def log(self, place):
        return self.config.with_name(f"server-{place}.log")

    def start(self, place, *options, environment=None):
        command = [self.binary, "serve", "--config", self.config, "--id", str(place), *options]
        command = self.launcher + command
        with open(self.log(place), "a") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)
        self.processes[place] = process

    def send_signal(self, place, number):
        assert self.processes[place].poll() is None, f"server {place} has ended by itself"
        self.processes[place].send_signal(number)

    def stop(self, place, number=signal.SIGKILL):
        self.send_signal(place, number)
        self.processes.pop(place).wait(60)

    def kill_all(self):
        while self.processes:
            _, process = self.processes.popitem()
            process.kill()
            process.wait()


class Cluster(Servers):
    """Running servers in a temporary directory. `ports` are their client ports."""

    def __init__(self, size, settings="", program=None, memory_mib=None, has_http=False):
        self.directory, ports = tempfile.TemporaryDirectory(), free_server_ports(size, has_http)
        self.ports = [it["client"] for it in ports]
        self.http_ports = [it["http"] for it in ports if has_http]
        super().__init__(program or binary(), self.directory.name, "redis", ports, settings)
        if memory_mib:
            # A server subtracts 64 MiB from this limit, for the stacks of its threads.
            self.launcher = ["prlimit", f"--data={(memory_mib + 64) << 20}"]

    def __enter__(self):
        self.init()
        try:
            self.start_all()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, error_type, *_):
        ended = [place for place, it in self.processes.items() if it.poll() is not None]
        self.kill_all()
        logs = "\n".join(self.log(it).read_text(errors="replace")[-2000:] for it in self.places)
        self.directory.cleanup()
        if ended:
            raise RuntimeError(f"the servers {ended} have ended:\n{logs}")
        if error_type is TimeoutError:
            print(logs)

    def start_all(self):
        for place in self.places:
            self.start(place)
        for port in self.ports:
            wait_until_writable(port)

    def restart(self, position, down_seconds):
        """Kills the server with this position in `ports`, and starts it again."""
        self.stop(position + 1)
        time.sleep(down_seconds)
        self.start(position + 1)
        wait_until_writable(self.ports[position])


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["port"]:
            print(*free_ports(1))
        case ["init", directory, name, settings]:
            ports = free_server_ports(3)
            Servers(binary(), directory, name, ports, settings).init()
            print(*(f"127.0.0.1:{it['client']}" for it in ports))
        case _:
            sys.exit(__doc__)
