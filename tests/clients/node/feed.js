'use strict';
// A feed through SUBSCRIBE: the initial keys, a change, and resumption on another server.
const assert = require('node:assert/strict');
const { soon } = require('./report.js');

/** `subscribe(server, channel, listener)` resolves to the function that disconnects. */
module.exports = async function checkFeed(store, prefix, subscribe) {
  const [key, messages] = [`${prefix}a`, []];
  const listener = (text) => messages.push(JSON.parse(text));
  async function expect(type, key, value) {
    await soon(() => messages.length > 0, true);
    const message = messages.shift();
    assert.deepEqual([message.type, message.key, message.value], [type, key, value]);
    return message.index;
  }

  await store.set(key, 'old');
  let disconnect = await subscribe(0, `__feed__:INITIAL:${prefix}`, listener);
  await expect('start');
  await expect('set', key, 'old');
  await expect('ready');
  await store.set(key, 'new');
  const index = await expect('set', key, 'new');
  await disconnect();

  await store.del(key);
  disconnect = await subscribe(1, `__feed__:FROM ${index}:${prefix}`, listener);
  await expect('start');
  await expect('set', key, 'new');
  await expect('del', key);
  await disconnect();
};
