"""streaQ: a function library, streams with consumer groups, and results through pub/sub."""

import asyncio

import support
from streaq import Worker

worker = Worker(redis_url=support.URL, concurrency=4)


@worker.task
async def note(number: int) -> int:
    support.record(number)
    return number


async def produce():
    async with worker:
        tasks = [
            await note.enqueue(number).start(delay=1 if number % 10 == 0 else None)
            for number in range(support.JOBS)
        ]
        for number, task in enumerate(tasks):
            assert (await task.result(support.STALL_SECONDS)).result == number


if __name__ == "__main__":
    with support.worker("streaq", "run", "streaq_tasks:worker"):
        asyncio.run(produce())
        support.expect_each_job_once()
