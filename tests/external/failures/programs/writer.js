'use strict';
// Writes with ioredis or node-redis. The argument names the file that connects.
const assert = require('node:assert/strict');
const { setTimeout: pause } = require('node:timers/promises');
const runSnippet = require('./snippet');

async function main() {
  const client = await runSnippet(process.argv[2], { require });
  const push = (client.rPush ?? client.rpush).bind(client, process.env.WRITER_KEY);
  for (let number = 0; ; number++) {
    try {
      await push(String(number));
      const replies = await client.multi().set('node', 'x').get('node').exec();
      assert.equal(replies.flat().at(-1), 'x');
      console.log(`ok ${number}`);
    } catch (error) {
      console.log(`error: ${error}`);
    }
    await pause(Number(process.env.WRITER_INTERVAL_MS));
  }
}

main();
