"""Dramatiq: one script for every operation, which probes the size of Lua's stack."""

import dramatiq
import support
from dramatiq.brokers.redis import RedisBroker

dramatiq.set_broker(RedisBroker(url=support.URL))


@dramatiq.actor
def note(number):
    support.record(number)


if __name__ == "__main__":
    with support.worker("dramatiq", "dramatiq_tasks", "--processes", "1", "--threads", "2"):
        for number in range(support.JOBS):
            note.send_with_options(args=[number], delay=100 if number % 10 == 0 else None)
        support.expect_each_job_once()
