'use strict';
// Writes with ioredis or node-redis. The argument names the file that connects.
const assert = require('node:assert/strict');
const { setTimeout: pause } = require('node:timers/promises');
const runSnippet = require('./snippet');

async function main() {
  const client = await runSnippet(process.argv[2], { require });
  for (;;) {
    try {
      await client.set('node', 'x');
      const replies = await client.multi().set('node', 'x').get('node').exec();
      assert.equal(replies.flat().at(-1), 'x');
      console.log('ok');
    } catch (error) {
      console.log(String(error));
    }
    await pause(500);
  }
}

main();
