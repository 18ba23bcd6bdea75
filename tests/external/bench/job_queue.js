#!/usr/bin/env node
'use strict';
// Measures BullMQ on any Redis-protocol servers: job_queue.js HOST:PORT...
//
// A producer adds jobs 50 at a time, and then a worker takes them with a concurrency of 50. The
// servers take turns, and each figure is the median of the rounds. Give a cluster's leader,
// because the processor time is that of the server at the address.

const { performance } = require('node:perf_hooks');
const { Queue, Worker } = require('bullmq');
const Redis = require('ioredis');

const JOBS = 10000;
const CONCURRENCY = 50;
const ROUNDS = 5;

function fail(error) {
  console.error(error.message);
  process.exit(1);
}

function connect(address) {
  return new Redis(`redis://${address}`, { maxRetriesPerRequest: null }).on('error', fail);
}

async function cpuSeconds(connection) {
  const info = await connection.info('cpu');
  const field = (name) => Number(info.match(`${name}:(.*)`)[1]);
  return field('used_cpu_sys') + field('used_cpu_user');
}

async function measure(connection) {
  const queue = new Queue(`bench-${process.pid}`, { connection });
  const add = () => queue.add('mail', { body: 'x'.repeat(200) }, { removeOnComplete: 100 });
  const cpuBefore = await cpuSeconds(connection);
  const start = performance.now();
  for (let added = 0; added < JOBS; added += CONCURRENCY) {
    await Promise.all(Array.from({ length: CONCURRENCY }, add));
  }
  const queued = performance.now();
  const worker = new Worker(queue.name, async () => 1, { connection, concurrency: CONCURRENCY });
  let done = 0;
  await new Promise((end) => worker.on('completed', () => ++done === JOBS && end()));
  const row = {
    'added/s': (1000 * JOBS) / (queued - start),
    'done/s': (1000 * JOBS) / (performance.now() - queued),
    'processor µs/job': (1e6 * ((await cpuSeconds(connection)) - cpuBefore)) / JOBS,
  };
  await worker.close();
  await queue.obliterate();
  return row;
}

function medians(rows) {
  const median = (name) => rows.map((row) => row[name]).sort((a, b) => a - b)[rows.length >> 1];
  return Object.fromEntries(Object.keys(rows[0]).map((name) => [name, Math.round(median(name))]));
}

async function main(addresses) {
  if (addresses.length === 0) throw new Error('usage: job_queue.js HOST:PORT...');
  const servers = addresses.map((address) => ({ address, connection: connect(address), rows: [] }));
  for (let round = 0; round < ROUNDS; round++) {
    for (const server of servers) server.rows.push(await measure(server.connection));
  }
  console.table(Object.fromEntries(servers.map(({ address, rows }) => [address, medians(rows)])));
  process.exit(0);
}

main(process.argv.slice(2)).catch(fail);
