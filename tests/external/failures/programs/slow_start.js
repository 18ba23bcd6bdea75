'use strict';
// Begins its work at a server that is starting, prints "waiting", and exits with 0 once it is done.
// Arguments: the package, the port, and the password if there is one.
const assert = require('node:assert');
const { once } = require('node:events');
const { setTimeout: sleep } = require('node:timers/promises');

const [name, port, password] = process.argv.slice(2);
const library = require(name);

async function write(client) {
  for (;;) {
    try {
      return assert.equal(await client.set('key', 'value'), 'OK');
    } catch (error) {
      assert(error.message.startsWith('LOADING'), error);
      await sleep(100);
    }
  }
}

async function withIoredis() {
  const connect = (options) =>
    new library({ port, password, host: '127.0.0.1', db: 1, ...options }).on('close', assert.fail);
  // Bull requires these options of its subscriber.
  const subscriber = connect({ enableReadyCheck: false, maxRetriesPerRequest: null });
  const writer = connect({ maxRetriesPerRequest: 8 });
  const unchecked = connect({ enableReadyCheck: false, maxRetriesPerRequest: 1 });
  const message = new Promise((resolve) => subscriber.on('message', resolve));
  const queued = [subscriber.subscribe(name), writer.set('queued', 'yes'), write(unchecked)];
  await once(unchecked, 'ready');
  console.log('waiting');
  await Promise.all(queued);
  await writer.publish(name, 'hello');
  await message;
}

async function withNodeRedis() {
  const options = { socket: { port, host: '127.0.0.1' }, password, database: 1 };
  const connect = () => library.createClient(options).connect();
  const work = [connect().then(write), connect().then((it) => it.subscribe(name, () => {}))];
  console.log('waiting');
  await Promise.all(work);
}

(name === 'redis' ? withNodeRedis() : withIoredis()).then(() => process.exit(0));
