"""The scripts of `limits` and of redis-py's lock, with two servers for the same keys."""

import limits
import redis
import support

URLS = [f"redis://127.0.0.1:{port}/{support.DATABASE}" for port in support.PORTS[:2]]

for name, strategy in limits.strategies.STRATEGIES.items():
    limiters = [strategy(limits.storage.storage_from_string(url)) for url in URLS]
    hits = [limiters[attempt % 2].hit(limits.parse("5/year"), name) for attempt in range(8)]
    assert hits == [True] * 5 + [False] * 3, (name, hits)

first, second = (redis.from_url(url) for url in URLS)
with first.lock("lock", timeout=100) as lock:
    assert not second.lock("lock").acquire(blocking=False)
    lock.extend(100)
    assert 100 < second.ttl("lock") <= 200
assert second.lock("lock").acquire(blocking=False)
