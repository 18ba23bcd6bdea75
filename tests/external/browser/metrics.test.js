// The Metrics tab: real servers' samples, and the drawing of known ones.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openPage, startCluster, waitFor } from './support.js';

let cluster, page, errors, close;

before(async () => {
  cluster = await startCluster({ size: 3 });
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
