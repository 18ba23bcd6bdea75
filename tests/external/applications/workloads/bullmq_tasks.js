'use strict';
// BullMQ through Sentinel, with the manual's settings: large scripts, cmsgpack, BZPOPMIN, streams.
const assert = require('node:assert/strict');
const { setTimeout: pause } = require('node:timers/promises');
const { Queue, QueueEvents, Worker } = require('bullmq');

const { WORKLOAD_PORTS, WORKLOAD_JOBS, WORKLOAD_DATABASE, WORKLOAD_HAS_FAULTS } = process.env;
const STALL_MS = 40_000;
const jobs = Number(WORKLOAD_JOBS);
const connection = {
  name: 'mymaster',
  sentinels: WORKLOAD_PORTS.split(',').map((port) => ({ host: '127.0.0.1', port: Number(port) })),
  db: Number(WORKLOAD_DATABASE),
  socketTimeout: 15000,
  sentinelCommandTimeout: 500,
  failoverDetector: true,
  maxRetriesPerRequest: null,
};

function report(error) {
  if (!WORKLOAD_HAS_FAULTS) throw error;
  console.error(error.message);
}

// The id makes it safe to add a job again whose acknowledgement was lost.
async function add(queue, number) {
  const options = { jobId: `job-${number}`, priority: number % 3, delay: number % 10 ? 0 : 100 };
  for (;;) {
    try {
      return await queue.add('square', number, options);
    } catch (error) {
      report(error);
      await pause(100);
    }
  }
}

async function waitForAll(queue) {
  let [count, deadline] = [0, Date.now() + STALL_MS];
  while (count < jobs) {
    assert.ok(Date.now() < deadline, `only ${count} of ${jobs} jobs have completed`);
    await pause(100);
    const latest = (await queue.getCompletedCount().catch(report)) ?? count;
    if (latest > count) [count, deadline] = [latest, Date.now() + STALL_MS];
  }
}

async function main() {
  const queue = new Queue('tasks', { connection }).on('error', report);
  const runs = [];
  const square = async ({ data }) => {
    runs.push(data);
    return data * data;
  };
  const recovery = { lockDuration: 10_000, stalledInterval: 5000, maxStalledCount: 100 };
  new Worker('tasks', square, { connection, concurrency: 4, ...recovery }).on('error', report);
  for (let number = 0; number < jobs; number++) await add(queue, number);
  await waitForAll(queue);
  assert.equal(new Set(runs).size, jobs);
  if (WORKLOAD_HAS_FAULTS) return console.log(`${runs.length - jobs} repeated runs`);

  assert.equal(runs.length, jobs);
  const events = new QueueEvents('tasks', { connection, lastEventId: '0' }).on('error', report);
  assert.equal(await (await add(queue, 1000)).waitUntilFinished(events, STALL_MS), 1_000_000);
}

main().then(() => process.exit(0));
