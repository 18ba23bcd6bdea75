"""Celery's AsyncResult: it subscribes, reads the result's key without waiting for the confirmation,
and listens if the key is missing."""

import time

import celery
import support

app = celery.Celery("celery_results", broker=support.URL, backend=support.URL)
app.conf.update(worker_enable_remote_control=False)


@app.task(name="double")
def double(number):
    return 2 * number


if __name__ == "__main__":
    # Without a backend, queueing a task does not subscribe to its result.
    producer = celery.Celery(broker=support.URL, set_as_current=False)
    with support.worker("celery", "-A", "celery_results", "worker", "-c", "1", "--without-mingle"):
        assert double.delay(0).get(support.STALL_SECONDS) == 0
        for number in range(support.JOBS):
            task_id = producer.send_task("double", [number]).id
            time.sleep(number % 8 / 2000)
            assert app.AsyncResult(task_id).get(10) == 2 * number
