// The console and the diagram of EXPLAIN, and what another site's page can do to a cluster.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import { after, before, test } from 'node:test';
import { openPage, startCluster } from './support.js';

let cluster, browser, page, input;

before(async () => {
  cluster = await startCluster();
  browser = await openPage(cluster.url(1));
  page = browser.page;
  input = page.getByRole('textbox', { name: 'Command' });
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

/** Types a command, and resolves to the text of its replies. */
async function send(server, command) {
  await page.getByLabel('Server for the console').selectOption(String(server));
  await input.fill(command);
  await input.press('Enter');
  return page.locator('.console-row:last-child:not([aria-busy]) .console-replies').innerText();
}

test('markup in a key and a value stays text, in the console and in the log', async () => {
  const [key, value] = ['<script>alert(1)</script>', '<img/src=x/onerror=alert(2)>'];
  await cluster.leader();
  assert.equal(await send(2, `SET ${key} ${value}`), 'OK');
  assert.equal(await send(3, `GET ${key}`), value);
  assert.equal(await send(1, 'KEYS *'), `1) ${key}`);
  await page.locator('[data-log="1"] [data-text*="<script>"]').hover();
  await page.getByRole('tooltip').filter({ hasText: key }).filter({ hasText: '<img' }).waitFor();
  assert.equal(await page.locator('body :is(script, img)').count(), 0);
  assert.deepEqual(browser.errors, []);
});

test('the history brings back a transaction, and no password', async () => {
  const transaction = 'MULTI\nINCR n\nEXEC';
  assert.equal(await send(1, transaction), 'OK\nQUEUED\n1) (integer) 1');
  await send(1, 'acl setuser shop on ">top secret" +get');
  await input.press('ArrowUp');
  assert.equal(await input.inputValue(), transaction);
  assert.doesNotMatch(await page.locator('.console').innerText(), /secret/);
});

test('EXPLAIN draws the path with measured times, and executes nothing', async () => {
  const follower = ((await cluster.leader()) % 3) + 1;
  await send(follower, 'EXPLAIN SET <b>explained</b> 1');
  const dialog = page.getByRole('dialog', { name: 'EXPLAIN SET <b>explained</b> 1' });
  assert.equal(await dialog.locator('.sequence-head').count(), 4);
  const arrow = await dialog.locator('[data-step="SET"] .sequence-arrow').boundingBox();
  const head = await dialog.locator('.sequence-head').nth(follower).boundingBox();
  assert.ok(Math.abs(arrow.x + arrow.width - (head.x + head.width / 2)) < 3, 'it misses its lane');
  const times = await dialog.locator('[data-step="fsync"] [data-duration-us]').allInnerTexts();
  assert.ok(times.length > 0 && times.every((time) => /\d (µs|ms|s)$/.test(time)), `${times}`);
  await page.keyboard.press('Escape');
  assert.equal(await send(follower, 'GET <b>explained</b>'), '(nil)');
  assert.deepEqual(browser.errors, []);
});

test('a page from another port of this host can neither write nor read', async (context) => {
  const site = http.createServer((_, response) => response.end('another site'));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  context.after(() => site.close().closeAllConnections());
  await page.goto(`http://127.0.0.1:${site.address().port}/`);
  const results = await page.evaluate((url) => {
    const headers = { 'Content-Type': 'application/json', 'X-Raft-Dashboard': '1' };
    const post = { method: 'POST', headers, body: '{"command": "SET forged 1"}' };
    const requests = [
      fetch(`${url}api/command`, post),
      fetch(`${url}api/command`, { ...post, mode: 'no-cors' }),
      fetch(`${url}api/cluster`, { headers }),
    ];
    return Promise.all(requests.map((it) => it.then(({ type }) => type, () => 'blocked')));
  }, cluster.url(1).replace('localhost', '127.0.0.1'));
  assert.deepEqual(results, ['blocked', 'opaque', 'blocked']);
  assert.equal(await cluster.send(1, 'GET forged'), '_');
});
