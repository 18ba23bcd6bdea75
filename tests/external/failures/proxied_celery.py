"""A Celery worker behind HAProxy gets a job just as one of its connections fails.

The worker pops a job on one connection and records it on another. If they reach different servers
and only the second fails, the worker drops the job, and the first server does not know.
"""

import celery
import workload
from cluster import wait_for
from failures import cut_off
from observers import Queue
from paths import PYTHON

WAIT_S_MAX = 60


def places_of_worker(cluster):
    """Where it pops and where it records. The second connection also runs a periodic script."""
    places = {it["cmd"]: int(it["laddr"][-1]) for it in cluster.call(1, "CLIENT LIST")}
    return {"brpop", "evalsha"} <= set(places) and (places["brpop"], places["evalsha"])


def check(cluster):
    workload.prepare("proxy")
    worker = Queue("celery", [PYTHON, "-m", "celery", "-A", "celery_jobs", "worker", "-c", "1"])
    for job in range(3):
        places = wait_for(lambda: places_of_worker(cluster), WAIT_S_MAX)
        assert places, "the worker does not wait for jobs"
        popping, recording = places
        # An election would give the worker time to notice the failure before it gets the job.
        leader = recording % 3 + 1
        cluster.tool("leader", "transfer", leader)
        producer = celery.Celery(broker=f"redis://127.0.0.1:{cluster.ports(leader)['client']}")
        with cut_off(cluster, recording):
            producer.send_task("note", [f"job-{job}"], ignore_result=True)
            has_run = wait_for(lambda job=job: job in worker.numbers["ok"], WAIT_S_MAX)
        assert has_run, f"job {job} is lost between the servers {popping} and {recording}"
        cluster.wait_until_ready()
    print("ok      [proxied-celery] loses no job")
