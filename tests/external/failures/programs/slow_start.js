'use strict';
// Queues a subscription and a write at a server that is starting, and exits with 0 if both work.
// Arguments: the package, the port, and the password if there is one.
const [name, port, password] = process.argv.slice(2);
const Redis = require(name);

async function main() {
  const connect = () =>
    new Redis({ port, password, host: '127.0.0.1', db: 1, maxRetriesPerRequest: 4 });
  const [subscriber, writer] = [connect(), connect()];
  [subscriber, writer].forEach((client) => client.on('error', () => {}));
  const message = new Promise((resolve) => subscriber.on('message', resolve));
  await Promise.all([subscriber.subscribe(name), writer.set('queued', 'yes')]);
  await writer.publish(name, 'hello');
  await message;
  process.exit(0);
}

main();
