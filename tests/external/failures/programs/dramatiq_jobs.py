"""A Dramatiq worker and a producer."""

import dramatiq
from connect import client
from dramatiq.brokers.redis import RedisBroker
from producer import produce, report

broker = RedisBroker(client=client)


@dramatiq.actor(broker=broker)
def note(job):
    report("ok", job)


dramatiq.Worker(broker, worker_threads=1).start()
produce(note.send)
