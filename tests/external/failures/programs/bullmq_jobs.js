'use strict';
// A BullMQ worker and a producer.
const { setTimeout: pause } = require('node:timers/promises');
const { Queue, Worker } = require('bullmq');
const runSnippet = require('./snippet');

async function main() {
  const send = async ({ data }) => console.log(`ok ${data.number}`);
  const connection = await runSnippet('bullmq.js', {
    require, Queue, Worker, send, data: { number: 0 },
  });
  const queue = new Queue('mail', { connection }).on('error', console.error);
  for (let number = 1; ; number++) {
    const added = queue.add('send', { number }, { jobId: `job-${number}` });
    await added.then(() => console.log(`queued ${number}`), console.error);
    await pause(1000);
  }
}

main();
