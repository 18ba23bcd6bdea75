'use strict';
// Connects to a server that is starting, prints "waiting", and exits with 0 once its work is done.
// Arguments: the package, the port, and the password if there is one.
const assert = require('node:assert');
const { once } = require('node:events');
const { setTimeout: sleep } = require('node:timers/promises');

const [name, port, password] = process.argv.slice(2);
const library = require(name);

async function untilLoaded(request) {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      assert.match(error.message, /LOADING|closed unexpectedly|ECONNRESET/);
      await sleep(100);
    }
  }
}

async function withIoredis() {
  const connect = (options) =>
    new library({ port, password, host: '127.0.0.1', db: 1, ...options }).on('error', () => {});
  const writer = connect({ maxRetriesPerRequest: 2 });
  // Bull requires these options of its subscriber.
  const subscriber = connect({ enableReadyCheck: false, maxRetriesPerRequest: null });
  const message = new Promise((resolve) => subscriber.on('message', resolve));
  const queued = Promise.all([subscriber.subscribe(name), writer.set('queued', 'yes')]);
  const unchecked = connect({ enableReadyCheck: false, maxRetriesPerRequest: 1 });
  await once(unchecked, 'ready');
  await assert.rejects(unchecked.get('queued'), /LOADING/);
  console.log('waiting');
  await queued;
  await writer.publish(name, 'hello');
  await message;
  assert.equal(await untilLoaded(() => unchecked.get('queued')), 'yes');
}

async function withNodeRedis() {
  const client = library.createClient({ socket: { port, host: '127.0.0.1' }, password, database: 1 });
  await client.on('error', () => {}).connect();
  await assert.rejects(client.get('queued'), /LOADING/);
  console.log('waiting');
  assert.equal(await untilLoaded(() => client.set('other', 'yes')), 'OK');
}

(name === 'redis' ? withNodeRedis() : withIoredis()).then(() => process.exit(0));
