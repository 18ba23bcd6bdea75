"""Keeps Celery from losing the job that a worker is fetching when a server fails.

Import this module before the worker connects. It is written for kombu 5.7.

kombu takes a job with BRPOP, and records it as unacknowledged with a second request. A failure
between the two loses the job. Here one script does both, so such a job is delivered again after
`visibility_timeout`. The worker waits with a BLMOVE that leaves the list as it is. That watches one
list, so an idle worker finds a job in its other queues or priorities only after `polling_interval`.
"""

import time
from queue import Empty
from typing import Any

from kombu.transport.redis import Channel
from kombu.utils.json import loads

# KEYS: the hash and the index of unacknowledged jobs, then the lists. ARGV: the worker's time.
POP = """
for position = 3, #KEYS do
    local job = redis.call('RPOP', KEYS[position])
    if job then
        local properties = cjson.decode(job).properties
        local tag, route = properties.delivery_tag, properties.delivery_info
        local parts = {job, cjson.encode(route.exchange), cjson.encode(route.routing_key)}
        redis.call('HSET', KEYS[1], tag, '[' .. table.concat(parts, ',') .. ']')
        redis.call('ZADD', KEYS[2], ARGV[1], tag)
        return {position - 3, job}
    end
end
"""


def start_waiting(channel: Channel, timeout: float | None = None) -> None:
    queues = channel._queue_cycle.consume(len(channel.active_queues))
    if not queues:
        return
    channel._in_poll, channel._brpop_sent_at = channel.client.connection, time.monotonic()
    if getattr(channel, "has_just_popped", False):
        channel.client.connection.send_command("PING")  # makes the event loop call `pop` at once
        return
    key = channel.global_keyprefix + queues[0]
    timeout = timeout or channel.brpop_timeout or 1
    channel.client.connection.send_command("BLMOVE", key, key, "RIGHT", "RIGHT", timeout)


def pop(channel: Channel, **_options: Any) -> bool:
    try:
        channel.client.connection.read_response()
    except channel.connection_errors:
        channel.client.connection.disconnect()
        raise
    finally:
        channel._in_poll = None
    queues = channel._queue_cycle.consume(len(channel.active_queues))
    lists = [(queue, priority) for priority in channel.priority_steps for queue in queues]
    keys = [channel.unacked_key, channel.unacked_index_key]
    keys += [channel._q_for_pri(queue, priority) for queue, priority in lists]
    with channel.conn_or_acquire() as client:
        prefixed = [channel.global_keyprefix + key for key in keys]
        popped = client.eval(POP, len(keys), *prefixed, time.time())
    channel.has_just_popped = popped is not None
    if popped is None:
        raise Empty
    queue, _ = lists[popped[0]]
    channel._queue_cycle.rotate(queue)
    channel.connection._deliver(loads(popped[1]), queue)
    return True


Channel._brpop_start, Channel._brpop_read = start_waiting, pop
