"""Celery through Sentinel: lists, BRPOP, transactions, channels."""

import contextlib
import os

import celery
import kombu
import support
from redis.backoff import NoBackoff
from redis.retry import Retry

HAS_FAULTS = "WORKLOAD_HAS_FAULTS" in os.environ

SENTINELS = ";".join(f"sentinel://127.0.0.1:{port}/{support.DATABASE}" for port in support.PORTS)
OPTIONS = {
    "master_name": "mymaster",
    "sentinel_kwargs": {"socket_timeout": 0.5, "retry": Retry(NoBackoff(), 0)},
    "socket_timeout": 6,
    "visibility_timeout": 5,
    "unacked_restore_interval": 1,
    "unacked_restore_throttle": 1,
    "unacked_mutex_expire": 5,
}
app = celery.Celery("celery_tasks", broker=SENTINELS, backend=SENTINELS)
app.conf.update(
    broker_transport_options=OPTIONS,
    result_backend_transport_options=OPTIONS,
    broker_connection_max_retries=None,
    task_acks_late=True,
    task_reject_on_worker_lost=True,
    worker_enable_remote_control=False,
)


@app.task(name="note", ignore_result=True)
def note(number):
    support.record(number)


@app.task(name="join")
def join(words):
    return " ".join(words)


@app.task(name="upper")
def upper(word):
    return word.upper()


def send(number):
    """Returns when the cluster has acknowledged the job."""
    while True:
        with contextlib.suppress(kombu.exceptions.OperationalError):
            return note.delay(number)


if __name__ == "__main__":
    backlog = support.JOBS // 2  # a worker with a backlog always has a job in transit
    for number in range(backlog):
        send(number)
    with support.worker("celery", "-A", "celery_tasks", "worker", "-c", "1", "--without-mingle"):
        for number in range(backlog, support.JOBS):
            send(number)
        if HAS_FAULTS:
            assert (lost := support.wait_for_jobs(range(support.JOBS))) == [], f"lost: {lost}"
            print(f"{len(support.completed()) - support.JOBS} repeated runs")
        else:
            support.expect_each_job_once()
            result = celery.chord(upper.s(word) for word in ["a", "b" * 800_000])(join.s())
            assert result.get(support.STALL_SECONDS) == "A " + "B" * 800_000
