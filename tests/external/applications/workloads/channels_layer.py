"""Django Channels: BZPOPMIN and scripts in one layer, publish/subscribe in the other."""

import asyncio

import redis.asyncio
import support
from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer


async def broadcast(kind):
    """The sender is connected to another server than the receivers."""
    other_url = f"redis://127.0.0.1:{support.PORTS[1]}/{support.DATABASE}"
    receiver, sender = kind(hosts=[support.URL]), kind(hosts=[other_url])
    group, channels = f"room{support.DATABASE}", [await receiver.new_channel() for _ in range(3)]
    for channel in channels:
        await receiver.group_add(group, channel)
    # redis-py does not wait for the confirmation of SUBSCRIBE.
    while kind is RedisPubSubChannelLayer and not await has_subscriber(other_url, group):
        await asyncio.sleep(0.01)
    for number in range(support.JOBS):
        received = asyncio.gather(*map(receiver.receive, channels))
        await sender.group_send(group, {"number": number})
        assert await asyncio.wait_for(received, support.STALL_SECONDS) == [{"number": number}] * 3


async def has_subscriber(url, group):
    async with redis.asyncio.from_url(url) as client:
        return await client.pubsub_channels(f"*{group}") != []


asyncio.run(broadcast(RedisChannelLayer))
asyncio.run(broadcast(RedisPubSubChannelLayer))
