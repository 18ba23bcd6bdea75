"""Which programs run in each mode."""

import json
import os
import subprocess

import manual
import paths
from observers import Holder, LockCommand, Program, Queue
from paths import LANGUAGES, PROGRAMS, PYTHON

# So that a write is often in flight when the master changes.
FREQUENT_S = 0.02


def prepare(mode):
    manual.write_settings(mode)
    os.environ["PYTHONPATH"] = f"{os.getcwd()}:{PROGRAMS}:{paths.RECIPES}"
    os.environ["NODE_PATH"] = ":".join(map(str, paths.NODE_MODULES))
    if mode == "proxy":
        with open("haproxy.log", "w") as log:
            subprocess.run(["haproxy", "-D", "-f", "haproxy.cfg"], stderr=log, check=True)


def start(cluster, mode, is_whole):
    prepare(mode)
    if mode == "long-timeouts":
        return list(other_languages(7300, timeout_s=60))
    if mode == "unannounced":
        return [bullmq()]
    if mode == "planned":
        defaults = [*writers(FREQUENT_S), *other_languages(7300, 0, FREQUENT_S)]
        command = ["node", PROGRAMS / "writer.js", "ioredis-detector.js"]
        return [*defaults, Program("ioredis-detector", "Clients", command, FREQUENT_S)]
    programs = list(writers())
    if mode in ("sentinel", "proxy", "tls"):
        programs += [*coordination(cluster, mode), *queues(mode, is_whole)]
    if is_whole and mode in ("sentinel", "client-ports"):
        programs += other_languages(7300 if mode == "sentinel" else 7000, timeout_s=1)
    return programs


def writers(interval_s=0.5):
    for name, command in {
        "redis-py-5": [paths.PYTHON_WITH_REDIS_5, PROGRAMS / "writer.py"],
        "redis-py-8": [PYTHON, PROGRAMS / "writer.py"],
        "ioredis": ["node", PROGRAMS / "writer.js", "ioredis.js"],
        "node-redis": ["node", PROGRAMS / "writer.js", "node-redis.js"],
    }.items():
        yield Program(name, "Clients", command, interval_s)


def other_languages(first_port, timeout_s, interval_s=0.5):
    """A timeout of 0 leaves each library's defaults."""
    php, ruby = PROGRAMS / "writer.php", PROGRAMS / "writer.rb"
    gems = [f"-I{path}" for path in LANGUAGES.glob("share/rubygems-integration/all/gems/*/lib")]
    servers = [{"host": "127.0.0.1", "port": first_port + place} for place in (1, 2, 3)]
    for name, command in {
        "go-redis": [LANGUAGES / "go-writer"],
        "jedis": ["java", "-XX:-UsePerfData", "-cp", f"{LANGUAGES}:{LANGUAGES}/jedis/*", "Writer"],
        "predis-1": ["php", php],
        "predis-2": ["php", "-d", f"include_path={LANGUAGES}/share/php", php],
        "phpredis": ["php", php],
        "redis-rb": ["ruby", ruby],
        "redis-client": ["ruby", *gems, ruby],
    }.items():
        task = {"client": name, "servers": servers, "timeout_ms": timeout_s * 1000}
        yield Program(name, "Clients", [*command, json.dumps(task)], interval_s)


def coordination(cluster, mode):
    ports = [6379] if mode == "proxy" else [7001, 7002, 7003]
    addresses = [f"127.0.0.1:{port}" for port in ports]
    for name, interval_s in [("run_locked", 3), ("register", 3), ("lead", 5)]:
        yield Holder(name, "Lease", [PYTHON, PROGRAMS / "holder.py", name], interval_s)
    if mode != "tls":  # the crate is built without TLS
        urls = [f"redis://{it}" for it in addresses]
        yield Holder("rust", "Lease", [paths.RUST / "debug/examples/register", *urls])
    task = json.dumps([ports, cluster.options])
    yield Program("watch", "Clients", [PYTHON, PROGRAMS / "watcher.py", task])
    lock = [cluster.binary, "lock", "nightly", "--server", ",".join(addresses)]
    lock += ["--cacert", "tls/ca.pem", "--password-file", "password"] if mode == "tls" else []
    yield LockCommand("lock", "`raft-server lock`", ["sh", PROGRAMS / "contenders.sh", *lock])


def bullmq():
    active = ["LRANGE", "bull:mail:active", 0, -1]
    return Queue("bullmq", ["node", PROGRAMS / "bullmq_jobs.js"], active)


def queues(mode, is_whole):
    yield Queue("celery", [PYTHON, PROGRAMS / "celery_jobs.py"], ["HVALS", "unacked"])
    yield bullmq()
    if is_whole:
        unacknowledged = ["HVALS", "dramatiq:default.msgs"]
        yield Queue("dramatiq", [PYTHON, PROGRAMS / "dramatiq_jobs.py"], unacknowledged)
        yield Queue("huey", [PYTHON, PROGRAMS / "huey_jobs.py"])
    if mode != "tls":  # the manual has no such settings
        yield Queue("sidekiq", ["sidekiq", "-c", "2", "-r", PROGRAMS / "sidekiq_jobs.rb"])
