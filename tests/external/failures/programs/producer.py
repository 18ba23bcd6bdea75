"""What the programs of the Python job queues share. A job's only argument is its name."""

import itertools
import os
import time


def report(word, job):
    os.write(1, f"{word} {job.removeprefix('job-')}\n".encode())  # Celery redirects sys.stdout


def produce(send):
    for number in itertools.count():
        try:
            send(job := f"job-{number}")
            report("queued", job)
        except Exception as error:  # the job may or may not be queued
            print("producer:", repr(error), flush=True)
        time.sleep(1)
