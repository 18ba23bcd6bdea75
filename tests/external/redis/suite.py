#!/usr/bin/env python3
"""Runs Redis' own tests in external mode, against Redis and against a cluster.

They come from Debian's source package of Redis, which is downloaded below target/, or from the
source tree that REDIS_SOURCE names. Of the tests that Redis passes, the cluster must pass 95 %,
and every other one must be in differences.txt. Needs redis-server 7.0 and tclsh.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import servers

UNITS = [f"type/{name}" for name in ["string", "incr", "hash", "list", "set", "zset"]]
UNITS += ["type/stream", "type/stream-cgroups", "pubsub", "scripting"]
UNITS += ["keyspace", "scan", "expire", "multi", "bitops", "bitfield", "sort", "dump"]
UNITS += ["geo"]
SHARE_MIN = 0.95

# Left out on both sides: the tests that read Redis' replication stream.
OPTIONS = ["--durable", "--ignore-encoding", "--ignore-digest", "--timeout", "600"]
OPTIONS += ["--tags", "-needs:repl -large-memory"]

DEBIAN = """Types: deb-src
URIs: http://deb.debian.org/debian
Suites: bookworm
Components: main
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg
"""


def source_tree():
    if "REDIS_SOURCE" in os.environ:
        return Path(os.environ["REDIS_SOURCE"])
    directory = servers.TARGET / "redis-source"
    if not list(directory.glob("redis-*/tests")):
        (directory / "lists" / "partial").mkdir(parents=True, exist_ok=True)
        (directory / "debian.sources").write_text(DEBIAN)
        apt = ["apt-get", "-qq", "-o", "Dir::Etc::sourcelist=/dev/null"]
        apt += ["-o", f"Dir::Etc::sourceparts={directory}", "-o", f"Dir::Cache={directory}"]
        apt += ["-o", f"Dir::State::lists={directory}/lists"]
        subprocess.run([*apt, "update"], check=True)
        subprocess.run([*apt, "source", "--download-only", "redis"], cwd=directory, check=True)
        [archive] = directory.glob("redis_*.orig.tar.*")
        subprocess.run(["tar", "xf", archive], cwd=directory, check=True)
    return next(directory.glob("redis-*/tests")).parent


def patched_copy(source, directory):
    shutil.copytree(source / "tests", directory / "tests")
    # Most tests of scripts run twice. The pass with FCALL is left out.
    unit = directory / "tests/unit/scripting.tcl"
    unit.write_text(unit.read_text().replace("foreach is_eval {0 1}", "foreach is_eval {1}"))
    # A subscriber is counted until the close of its connection is committed. The tests that count
    # subscribers therefore wait until those of the previous test are gone.
    unit = directory / "tests/unit/pubsub.tcl"
    is_idle = "[r pubsub channels] eq {} && [r pubsub numpat] == 0"
    wait = f"wait_for_condition 1000 10 {{{is_idle}}} else {{fail {{subscribers remain}}}}"
    text = re.sub(r'test "(?!Keyspace).*" \{\n', rf"\g<0>{wait}\n", unit.read_text())
    # Two tests publish without waiting for the three confirmations of an UNSUBSCRIBE.
    race = r"(unsubscribe \$rd1)(\s+assert_equal 0 \[r publish)"
    unit.write_text(re.sub(race, r"\1; $rd1 read; $rd1 read; $rd1 read\2", text))
    # One test assumes that two connections block in the order in which it has written to them.
    unit = directory / "tests/unit/type/list.tcl"
    race = r"\$rd([12]) brpoplpush blist\{t\} target\1\{t\} 0"
    unit.write_text(re.sub(race, r"\g<0>; wait_for_blocked_clients_count \1", unit.read_text()))
    return directory


def run_unit(source, unit, port):
    """Returns the names of the tests that have passed, and the whole output."""
    command = ["tclsh", "tests/test_helper.tcl", "--host", "127.0.0.1", "--port", str(port)]
    command += ["--baseport", str(servers.free_ports(1)[0]), "--single", f"unit/{unit}", *OPTIONS]
    environment = os.environ | {"TERM": "dumb"}
    result = subprocess.run(command, cwd=source, env=environment, capture_output=True)
    output = (result.stdout + result.stderr).decode(errors="replace")
    return re.findall(r"^\[ok\]: (.*?)(?: \(\d+ ms\))?$", output, re.MULTILINE), output


def known_differences():
    lines = (Path(__file__).parent / "differences.txt").read_text().splitlines()
    return {line for line in lines if line and not line.startswith("#")}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("units", nargs="*", default=UNITS, help="such as type/hash")
    parser.add_argument("--servers", type=int, default=3, help="the size of the cluster")
    parser.add_argument("--verbose", action="store_true", help="show the output of the tests")
    arguments = parser.parse_args()
    directory, known = tempfile.TemporaryDirectory(), known_differences()
    source = patched_copy(source_tree(), Path(directory.name))
    expected_count = missed_count = unknown_count = 0
    for unit in arguments.units:
        with servers.redis() as port:
            expected, output = run_unit(source, unit, port)
        if not expected:
            sys.exit(f"Redis passes no test of {unit}:\n{output}")
        with servers.Cluster(arguments.servers) as cluster:
            passed, output = run_unit(source, unit, cluster.ports[0])
        missed = list(expected)
        for name in passed:
            if name in missed:
                missed.remove(name)
        print(f"{unit}: {len(expected) - len(missed)} of {len(expected)}", flush=True)
        for name in missed:
            print(f"    {'known ' if name in known else 'FAILED'}  {name}")
        if arguments.verbose or not passed:
            print(re.sub(r"^\[(ok|skip|ignore)\].*\n", "", output, flags=re.MULTILINE))
        expected_count += len(expected)
        missed_count += len(missed)
        unknown_count += sum(name not in known for name in missed)
    share = 1 - missed_count / expected_count
    print(f"{expected_count - missed_count} of {expected_count} tests pass, {share:.1%}")
    return 0 if share >= SHARE_MIN and unknown_count == 0 else 1


if __name__ == "__main__":
    sys.exit(main())
