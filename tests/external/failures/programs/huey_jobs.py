"""A huey worker and a producer."""

from threading import Thread

from connect import client
from huey import RedisHuey
from producer import produce, report

huey = RedisHuey(connection_pool=client.connection_pool)


@huey.task()
def note(job):
    report("ok", job)


Thread(target=produce, args=[note], daemon=True).start()
huey.create_consumer().run()
