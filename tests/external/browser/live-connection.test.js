// Which server the live page asks, against a network that is a function.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as settle } from 'node:timers/promises';
import { urlOfServer } from '../../../src/dashboard/web/live/net/addresses.js';
import { Connection } from '../../../src/dashboard/web/live/net/connection.js';
import { ApiError } from '../../../src/dashboard/web/live/net/http.js';

const PROBLEMS = { dead: 'the connection was refused', split: 'the request has timed out' };

/** Three servers, of which n1 has served the page. Each is `up`, `dead`, `split` or `foreign`. */
async function connect() {
  const world = { states: { 1: 'up', 2: 'up', 3: 'up' }, now: 0, requests: [], status: 200 };
  const entry = (id) => {
    const problem = PROBLEMS[world.states[id]] ?? null;
    return { id, http: `127.0.0.1:720${id}`, condition: problem ? 'unreachable' : 'up', problem };
  };
  const request = async (url, { credentials }) => {
    const { port, pathname, searchParams } = new URL(url);
    const server = port % 10;
    const path = searchParams.has('local') ? 'local' : pathname.slice('/api/'.length);
    world.requests.push(`n${server} ${path}${credentials ? '' : ' anonymously'}`);
    if (world.states[server] === 'dead' || world.frozen === server) throw new ApiError(0, 'failed');
    if (world.status !== 200) throw new ApiError(world.status, 'refused');
    const cluster = world.states[server] === 'foreign' ? 'green' : 'blue';
    return { cluster, server, cursor: 'c', servers: [1, 2, 3].map(entry) };
  };
  const io = { request, now: () => world.now, onReport() {} };
  const connection = new Connection('http://localhost:7201/', { cluster: 'blue', server: 1 }, io);
  connection.credentials = { user: 'default', password: 'secret' };
  /** Resolves to the requests of `count` polls. */
  const poll = async (count = 1) => {
    for (let done = 0; done < count; done += 1) {
      world.now += 200;
      await connection.poll(false);
      await settle();
    }
    return world.requests.splice(0);
  };
  await poll();
  return { world, connection, poll };
}

test('an address is one that the browser can use', () => {
  const cases = [
    ['127.0.0.1:7202', 'http://localhost:7201/#metrics', 'http://127.0.0.1:7202/'],
    ['[::1]:7202', 'https://[::1]:7201/', 'https://[::1]:7202/'],
    ['127.0.0.1:7202', 'http://lab.example:7201/', 'http://lab.example:7202/'],
    ['0.0.0.0:7202', 'http://[::1]:7201/', 'http://[::1]:7202/'],
    ['two.example:7202', 'https://one.example:7201/', 'https://two.example:7202/'],
    ['user@two.example:7202', 'http://localhost:7201/', null],
    [null, 'http://localhost:7201/', null],
  ];
  for (const [address, page, url] of cases) assert.equal(urlOfServer(address, page), url);
});

test('the page leaves a dead server after one failure, and returns when it is up', async () => {
  const { world, connection, poll } = await connect();
  world.states[1] = 'dead';
  assert.deepEqual(await poll(), ['n1 cluster', 'n2 session anonymously', 'n2 cluster']);
  assert.deepEqual(new Set(await poll(100)), new Set(['n2 cluster']));
  await assert.rejects(connection.post(1, 'api/command', {}), /Nothing was sent/);
  world.states[1] = 'up';
  await poll(2);
  assert.equal(connection.relayId, 1);
});

test('without any server the page says so, asks less often, and recovers', async () => {
  const { world, connection, poll } = await connect();
  world.states = { 1: 'dead', 2: 'dead', 3: 'dead' };
  assert.ok((await poll(100)).length < 40);
  assert.equal(connection.problem, 'n1: failed');
  world.states[3] = 'up';
  await poll(11);
  assert.deepEqual([connection.problem, connection.relayId], [null, 3]);
});

test('a server beyond a split is asked directly, with backoff if it is silent', async () => {
  const { world, poll } = await connect();
  world.states[3] = 'split';
  await poll();
  assert.deepEqual(await poll(), ['n1 cluster', 'n3 local']);
  world.frozen = 3;
  const direct = (await poll(100)).filter((request) => request.startsWith('n3'));
  assert.equal(direct.length, 5);
});

test('another cluster at an address gets neither the password nor a command', async () => {
  const { world, connection, poll } = await connect();
  Object.assign(world.states, { 1: 'dead', 2: 'foreign' });
  assert.deepEqual([await connection.canReach(2), await connection.canReach(3)], [false, true]);
  await assert.rejects(connection.post(2, 'api/command', {}), /another server answers there/);
  const requests = (await poll()).filter((request) => request.startsWith('n2'));
  assert.deepEqual(new Set(requests), new Set(['n2 session anonymously']));
  assert.equal(connection.relayId, 3);
});

test('a command without a reply is reported as unknown, and is not repeated', async () => {
  const { world, connection } = await connect();
  world.states[1] = 'dead';
  await assert.rejects(connection.post(1, 'api/command', {}), /may have executed/);
  assert.deepEqual(world.requests, ['n1 command']);
});

test('a refused password is not tried at the other servers', async () => {
  const { world, poll } = await connect();
  world.status = 401;
  await assert.rejects(poll(), { status: 401 });
  assert.deepEqual(world.requests, ['n1 cluster']);
});
