'use strict';
// Writes with ioredis or node-redis until it is killed, with the settings that the manual
// recommends. failover.py starts it, and describes its argument and its output.
const assert = require('node:assert/strict');
const { readFileSync } = require('node:fs');
const { setTimeout: pause } = require('node:timers/promises');

const task = JSON.parse(process.argv[2]);
const password = task.secure?.password;
const tls = task.secure
  ? Object.fromEntries(['ca', 'cert', 'key'].map((it) => [it, readFileSync(task.secure[it])]))
  : undefined;

const report = (error) => console.log(String(error).replace(/\s+/g, ' '));

function sentinelWriter(client) {
  return async () => {
    await client.set(task.client, 'x');
    return /tcp_port:(\d+)/.exec(await client.info('server'))[1];
  };
}

function clusterWriter(client, portOfMaster) {
  return async () => {
    const replies = await client.multi().set(task.client, 'x').get(task.client).exec();
    assert.equal(replies.flat().at(-1), 'x');
    return portOfMaster();
  };
}

const writers = {
  'ioredis sentinel': () => {
    const Redis = require('ioredis');
    const client = new Redis({
      name: 'mymaster',
      sentinels: task.servers,
      socketTimeout: task.timeout_ms,
      sentinelCommandTimeout: 500,
      failoverDetector: true,
      disconnectTimeout: 100,
      ...(tls && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true }),
      ...(password && { password, sentinelPassword: password }),
    });
    return sentinelWriter(client.on('error', report));
  },

  'node-redis sentinel': async () => {
    const socket = tls && { tls: true, ...tls };
    const client = require('redis').createSentinel({
      name: 'mymaster',
      sentinelRootNodes: task.servers,
      sentinelClientOptions: {
        password,
        pingInterval: 100,
        socket: { ...socket, connectTimeout: 500, socketTimeout: 500 },
      },
      nodeClientOptions: { password, socket },
    });
    await client.on('error', report).connect();
    return sentinelWriter(client);
  },

  'ioredis cluster': () => {
    const { Cluster } = require('ioredis');
    const client = new Cluster(task.servers, { slotsRefreshInterval: 1000 }).on('error', report);
    return clusterWriter(client, () => client.slots[0][0].split(':').at(-1));
  },

  'node-redis cluster': async () => {
    const client = require('redis').createCluster({
      rootNodes: task.servers.map((socket) => ({ socket })),
      topologyRefreshOnReconnectionAttemptStrategy: 1,
      defaults: { disableOfflineQueue: true },
    });
    await client.on('error', report).connect();
    return clusterWriter(client, () => client.masters[0].port);
  },
};

async function main() {
  const write = await writers[`${task.client} ${task.mode}`]();
  for (;;) {
    await write().then((port) => console.log(String(port)), report);
    await pause(20);
  }
}

main();
