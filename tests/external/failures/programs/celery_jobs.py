"""A Celery worker and a producer."""

import subprocess
import sys

import celery
from producer import produce, report

app = celery.Celery("celery_jobs")
app.config_from_object("celeryconfig")


@app.task(name="note")
def note(job):
    report("ok", job)


if __name__ == "__main__":
    subprocess.Popen([sys.executable, "-m", "celery", "-A", "celery_jobs", "worker", "-c", "1"])
    produce(note.delay)
