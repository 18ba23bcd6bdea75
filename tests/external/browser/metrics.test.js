// The Metrics tab: real servers' samples, and the drawing of known ones.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openPage, startCluster, waitFor } from './support.js';

const HEADERS = { 'X-Raft-Dashboard': '1' };

let cluster, page, errors, close;

before(async () => {
  cluster = await startCluster({ size: 3, teaching: true });
  ({ page, errors, close } = await openPage(`${cluster.url(1)}#metrics`));
});

after(async () => {
  await close?.();
  await cluster?.stop();
});

const line = (chart, id) => page.locator(`[data-chart="${chart}"] [data-series="${id}"]`);

test('writes are charted at the server that the client uses', async () => {
  await waitFor('a rate of writes', async () => {
    await cluster.send(2, 'SET key value');
    return Number(await line('writes_per_s', 2).locator('.value').textContent()) > 0;
  });
  assert.equal(await line('writes_per_s', 3).locator('.value').textContent(), '0');
  assert.match(await line('disk_bytes', 3).locator('.value').textContent(), /^[\d.]+ [KM]iB$/);
  await line('request', 2).waitFor();
  assert.equal(await page.evaluate('document.documentElement.scrollHeight'), 768);
  assert.deepEqual(errors, []);
});

test('the request latency says where it is measured, and no note is cut', async () => {
  assert.match(await page.innerText('[data-chart="request"] header'), /inside the server/);
  for (const [width, height] of [[1280, 800], [1152, 720], [390, 720], [1366, 768]]) {
    await page.setViewportSize({ width, height });
    const cut = await page.$$eval('.chart > header > *', (all) =>
      all.filter((it) => it.scrollWidth > it.clientWidth).map((it) => it.textContent));
    assert.deepEqual(cut, [], `at ${width} px`);
  }
});

/** The samples of one server since `sinceMs`, as the page gets them. */
async function samples(id, sinceMs) {
  const url = `${cluster.url(id)}api/cluster?history=1&local=1`;
  const { servers } = await (await fetch(url, { headers: HEADERS })).json();
  return servers[0].report.samples.filter((it) => it.time_ms > sinceMs);
}

test('a transaction takes as long as its EXEC, and no percentile exceeds the slowest', async () => {
  for (const id of [1, 2, 3]) await cluster.send(id, 'FAULT DISK 50');
  const startMs = Date.now();
  let [slowestMs, count] = [0, 0];
  await waitFor('a latency of at least 50 ms', async () => {
    const sentAt = performance.now();
    // Now and then a second transaction waits for the first, in a higher bucket of the metrics.
    await cluster.send(3, 'MULTI\nSET a 1\nSET b 2\nEXEC\n'.repeat((count += 1) % 4 ? 1 : 2));
    slowestMs = Math.max(slowestMs, performance.now() - sentAt);
    const [text] = await line('request', 3).locator('.value').allTextContents();
    return count > 10 && / ms$/.test(text) && parseFloat(text) >= 49;
  });
  const busy = (await samples(3, startMs)).filter((it) => it.request_p99_us !== null);
  const isRight = (it) => it.request_p50_us >= 49_000 && it.request_p99_us <= 1000 * slowestMs;
  assert.ok(busy.length > 0 && busy.every(isRight), `${slowestMs} ms: ${JSON.stringify(busy)}`);
  await cluster.send(1, 'FAULT HEAL');
});

test('a failover is a small lag, and a hung server does not go back in time', async () => {
  const lead = () => waitFor('n1 to lead', async () => {
    const leader = await cluster.leader();
    return leader === 1 || void (await cluster.send(leader, 'RAFT TRANSFER 1'));
  });
  await lead();
  for (let number = 0; number < 50; number += 1) await cluster.send(1, 'SET color old');
  // Both other servers keep a report of n1 from now, whichever the page turns to.
  for (const id of [2, 3]) {
    await fetch(`${cluster.url(id)}api/cluster`, { headers: HEADERS });
  }
  const askedMs = Date.now();
  await page.getByRole('link', { name: 'Cluster' }).click();
  await page.emulateMedia({ reducedMotion: 'reduce' }); // spares the processor
  await page.getByRole('row', { name: 'color old old old' }).waitFor();
  await waitFor('those reports to be old', () => Date.now() > askedMs + 1000);
  await lead();
  await cluster.send(1, 'SET color new');
  const row = page.getByRole('row', { name: 'color new new new' });
  await row.waitFor();

  await cluster.send(1, 'FAULT ON 2 DELAY 5');
  await page.locator('[data-link="1-2"][data-noted]').waitFor({ state: 'attached' });
  assert.equal(await page.locator('.ring-line[data-noted]').count(), 2);

  const stoppedMs = Date.now();
  cluster.kill(1, 'SIGSTOP');
  await page.locator('[data-server="1"][data-condition="unreachable"]').waitFor();
  assert.ok(await row.isVisible(), await page.locator('.keys').innerText());

  await page.getByRole('link', { name: 'Metrics' }).click();
  const leader = await cluster.leader();
  await line('replication_lag', leader).locator('.value', { hasText: /^[1-9]$/ }).waitFor();
  assert.ok((await samples(leader, stoppedMs)).every((it) => it.replication_lag < 10));
  cluster.kill(1, 'SIGCONT');
  // The browser itself logs the failed requests.
  assert.deepEqual(errors.splice(0).filter((it) => !it.startsWith('Failed to load resource')), []);
});

test('a gap stays open, and the pointer and the keyboard read earlier values', async () => {
  await page.goto(`${cluster.url(1)}#lessons`);
  // The value is the sample's age in seconds. n2 was down from 20 to 30 s ago, and n3 still is.
  await page.evaluate(`import('./assets/panels/charts.js').then(({ createCharts }) => {
    const now = 1_000_000;
    const samples = (isUp) => Array.from({ length: 200 }, (_, position) => 199 - position)
      .filter(isUp).map((age) => ({ time_ms: now - 1000 * age, writes_per_s: age }));
    document.body.replaceChildren(document.createElement('div'));
    createCharts(document.body.firstChild).render([
      { id: 1, samples: samples(() => true) },
      { id: 2, samples: samples((age) => age < 20 || age > 30) },
      { id: 3, samples: samples((age) => age >= 10) },
    ], now);
  })`);
  const path = (id) => line('writes_per_s', id).locator('.line').getAttribute('d');
  assert.deepEqual([await path(1), await path(2)].map((it) => it.match(/M/g).length), [1, 2]);

  const chart = page.getByRole('slider', { name: 'Writes' });
  const readout = () => chart.getAttribute('aria-valuetext');
  assert.equal(await readout(), 'now: n1 0, n2 0, n3 –');
  for (const key of ['PageDown', 'PageDown', 'ArrowLeft']) await chart.press(key);
  assert.equal(await readout(), '21 s ago: n1 21, n2 –, n3 21');
  const total = page.locator('[data-chart="writes_per_s"] output');
  assert.equal(await total.textContent(), '42/s in all');
  await chart.hover({ position: { x: 2, y: 20 } });
  assert.equal(await readout(), '60 s ago: n1 60, n2 60, n3 60');

  await page.getByRole('button', { name: '5 min' }).click();
  assert.equal((await path(1)).match(/[ML]/g).length, 200);
  assert.deepEqual(errors, []);
});
