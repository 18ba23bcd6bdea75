"""A Redis and a cluster of ours on free ports, and a RESP client that keeps the reply types."""

import contextlib
import os
import random
import re
import socket
import subprocess
import tempfile
import time
from pathlib import Path

from current import ROOT, TARGET

REDIS = os.environ.get("REDIS_SERVER", "redis-server")

# Times, the size of Redis' radix tree, and the fields for features of Redis 8.
IGNORED_STREAM_FIELDS = (b"seen-time", b"idle", b"radix-tree", b"idmp", b"pids", b"iids", b"nacked")


class Client:
    """A reply is a pair: its type byte as text, and its contents."""

    def __init__(self, port, protocol=2):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        if protocol == 3:
            self.call("HELLO", 3)

    def call(self, *command):
        return self.pipeline([command])[0]

    def pipeline(self, commands):
        request = bytearray()
        for command in commands:
            request += b"*%d\r\n" % len(command)
            for word in command:
                word = word if isinstance(word, bytes) else str(word).encode()
                request += b"$%d\r\n%s\r\n" % (len(word), word)
        self.socket.sendall(request)
        return [self.read() for _ in commands]

    def read(self):
        line = self.input.readline()
        if not line:
            raise ConnectionError("the server has closed the connection")
        kind, rest = chr(line[0]), line[1:-2]
        if kind in "$=" and rest != b"-1":
            return kind, self.input.read(int(rest) + 2)[:-2]
        if kind in "*~%" and rest != b"-1":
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


def wait_until_writable(port):
    deadline, reply = time.monotonic() + 30, None
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if (reply := Client(port).call("HDEL", "ready", "field")) == (":", 0):
                return
        time.sleep(0.05)
    raise TimeoutError(f"the server at port {port} accepts no writes: {reply}")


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


class Cluster:
    """Servers with their data in a temporary directory. `ports` are their client ports."""

    def __init__(self, size, settings=""):
        self.size, self.settings, self.binary = size, settings, binary()

    def __enter__(self):
        self.directory = tempfile.TemporaryDirectory()
        self.config = Path(self.directory.name) / "cluster.toml"
        ports = free_ports(2 * self.size)
        self.ports, self.processes = ports[: self.size], []
        text = f'[cluster]\nid = "redis"\n{self.settings}\n'
        for number, port in enumerate(self.ports, 1):
            text += f'[[server]]\nid = {number}\nclient = "127.0.0.1:{port}"\n'
            text += f'peer = "127.0.0.1:{ports[-number]}"\ndata = "{number}"\n'
        self.config.write_text(text)
        for number in range(1, self.size + 1):
            subprocess.run(self.command("init", number), check=True, capture_output=True)
        try:
            self.start()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, error_type, *_):
        ended = [process for process in self.processes if process.poll() is not None]
        self.kill()
        log = (self.config.parent / "log").read_text(errors="replace")
        self.directory.cleanup()
        if ended:
            raise RuntimeError(f"a server has ended:\n{log[-3000:]}")
        if error_type is TimeoutError:
            print(log[-3000:])

    def command(self, name, number):
        return [self.binary, name, "--config", self.config, "--id", str(number)]

    def start(self):
        for number in range(1, self.size + 1):
            self.processes.append(self.serve(number))
        for port in self.ports:
            wait_until_writable(port)

    def serve(self, number):
        with open(self.config.parent / "log", "a") as log:
            return subprocess.Popen(self.command("serve", number), stdout=log, stderr=log)

    def restart(self, position, down_seconds):
        """Kills the server with this position in `ports`, and starts it again."""
        assert self.processes[position].poll() is None, "the server has ended by itself"
        self.processes[position].kill()
        self.processes[position].wait()
        time.sleep(down_seconds)
        self.processes[position] = self.serve(position + 1)
        wait_until_writable(self.ports[position])

    def kill(self):
        while self.processes:
            process = self.processes.pop()
            process.kill()
            process.wait()


def comparable_stream(fields, with_activity=True):
    """The fields of a reply of XINFO, without times. Only whether there was activity remains."""
    found = {}
    for (_, name), (_, value) in zip(fields[::2], fields[1::2], strict=True):
        if name == b"pending" and isinstance(value, list):
            value = [item[:-2] + item[-1:] for _, item in value]
        elif name in (b"groups", b"consumers") and isinstance(value, list):
            value = [comparable_stream(item, with_activity) for _, item in value]
        elif name in (b"inactive", b"active-time"):
            if not with_activity:
                continue
            value = value >= 0
        if not name.startswith(IGNORED_STREAM_FIELDS):
            found[name] = value
    return found


def comparable_string(string):
    """A HyperLogLog loses its cached count, and its runs of one rank are split into registers."""
    if not string.startswith(b"HYLL"):
        return string
    if string[4] == 0:
        return string[:8] + string[16:]
    runs = re.findall(rb"[\x40-\x7f]?.", string[16:], re.DOTALL)
    split = (it if it[0] < 0x80 else bytes([it[0] & ~3]) * (it[0] % 4 + 1) for it in runs)
    return string[:8] + b"".join(split)


def contents(port, with_activity=False):
    """Every key of every database, with its type, value and whether it expires.

    `with_activity` includes whether each consumer has been active, which needs Redis 7.2.
    """
    readers = {
        b"string": lambda key: ("GET", key),
        b"list": lambda key: ("LRANGE", key, 0, -1),
        b"set": lambda key: ("SMEMBERS", key),
        b"hash": lambda key: ("HGETALL", key),
        b"zset": lambda key: ("ZRANGE", key, 0, -1, "WITHSCORES"),
        b"stream": lambda key: ("XINFO", "STREAM", key, "FULL", "COUNT", 0),
    }
    client, found = Client(port), {}
    for database in range(16):
        keys = [key for _, key in client.pipeline([("SELECT", database), ("KEYS", "*")])[1][1]]
        types = [name for _, name in client.pipeline([("TYPE", key) for key in keys])]
        values = client.pipeline([readers[it](key) for key, it in zip(keys, types, strict=True)])
        deadlines = client.pipeline([("PEXPIRETIME", key) for key in keys])
        for key, name, (_, value), (_, deadline) in zip(
            keys, types, values, deadlines, strict=True
        ):
            if name == b"set":
                value = sorted(value)
            elif name == b"hash":
                value = sorted(zip(value[::2], value[1::2], strict=True))
            elif name == b"zset":
                scores = [float(score) for _, score in value[1::2]]
                value = list(zip(value[::2], scores, strict=True))
            elif name == b"stream":
                value = comparable_stream(value, with_activity)
            elif name == b"string":
                value = comparable_string(value)
            found[database, key] = name, value, deadline
    return found
