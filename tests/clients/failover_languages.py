"""The Sentinel clients of Java, PHP and Ruby go on when the leader fails.

usage: failover_languages.py BINARY LIBRARIES

`languages/run` installs the libraries and starts this. It works like `failover.py`, but each
failure has a new cluster, so that the leader is always the client's first sentinel.
"""

import itertools
import signal
import sys
from contextlib import ExitStack
from pathlib import Path

from failover import HERE, Cluster, start_writers, survive
from report import Report, same

LIBRARIES = Path(sys.argv[2])
PHP, RUBY = HERE / "languages/writer.php", HERE / "languages/writer.rb"
GEMS = [f"-I{path}" for path in LIBRARIES.glob("share/rubygems-integration/all/gems/*/lib")]

WRITERS = {
    "Jedis": ["java", "-cp", f"{LIBRARIES}:{LIBRARIES}/jedis/*", "Writer"],
    "Predis 1": ["php", PHP],
    "Predis 2": ["php", "-d", f"include_path={LIBRARIES}/share/php", PHP],
    "phpredis": ["php", PHP],
    "redis-rb": ["ruby", RUBY],
    "redis-client": ["ruby", *GEMS, RUBY],
}

# The failure, the clients' timeout, and the longest time without a write. With the long timeout,
# only the server can make a client leave.
FAILURES = [("kill -9", 1, 3), ("SIGSTOP", 1, 8), ("a partition", 1, 9), ("a partition", 60, 9)]


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))  # the scenario still cleans up
    report = Report("failover")
    for port, (failure, timeout_s, limit_s) in itertools.product(["sentinel", "client"], FAILURES):
        with ExitStack() as cleanup:
            cluster = Cluster(cleanup, "sentinel", is_secure=False)
            writers = start_writers(cluster, WRITERS, "sentinel", port, timeout_s)
            for client, (pause, problem) in survive(cluster, writers, failure, limit_s).items():
                name = f"{client}, {port} ports, timeout {timeout_s} s, {failure}: {pause}"
                report.check(name, same, problem, None)
    report.end()


main()
