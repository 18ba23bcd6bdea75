"""RQ: one transaction for all jobs, BLMOVE, sorted sets, and a result in a stream."""

import redis
import rq
import support

if __name__ == "__main__":
    # The wait for the result spans all jobs, and can outlast redis-py's default timeout of 5 s.
    client = redis.from_url(support.URL, socket_timeout=2 * support.STALL_SECONDS)
    queue = rq.Queue(connection=client)
    with support.worker("rq.cli", "worker", "--url", support.URL, "-w", "rq.SimpleWorker"):
        queue.enqueue_many([queue.prepare_data(support.record, [n]) for n in range(support.JOBS)])
        result = queue.enqueue("math.gcd", 12, 18).latest_result(timeout=support.STALL_SECONDS)
        assert result.return_value == 6
        support.expect_each_job_once()
