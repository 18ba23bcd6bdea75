// The console and the diagram of EXPLAIN, and what another site's page can do to a cluster.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import { after, before, test } from 'node:test';
import { openPage, startCluster, waitFor } from './support.js';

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

/** Types a command, and resolves to the text of its replies. Null keeps the chosen server. */
async function send(server, command) {
  if (server) await page.getByLabel('Server for the console').selectOption(String(server));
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

test('the console keeps its database, and refuses what would end with its connection', async () => {
  const database = page.locator('.console-prompt').getByRole('status');
  const values = () => cluster.send(1, 'GET where\nSELECT 1\nGET where');
  await cluster.send(1, 'SET where zero\nSELECT 1\nSET where one');
  assert.equal(await send(1, 'SELECT 1'), 'OK');
  assert.match(await send(1, 'SELECT 99'), /out of range/);
  assert.equal(await database.textContent(), 'db 1');
  assert.equal(await send(2, 'FLUSHDB'), 'OK');
  assert.equal(await values(), '+zero\n+OK\n_');

  // Until the reply, the page cannot know which database the next command is meant for.
  await input.fill('BLPOP gate 0\nMULTI\nSELECT 0\nEXEC');
  await input.press('Enter');
  assert.match(await send(2, 'SET where early'), /Nothing was sent/);
  await cluster.send(1, 'SELECT 1\nRPUSH gate open');
  await database.filter({ hasText: 'db 0' }).waitFor();
  assert.equal(await send(2, 'GET where'), 'zero');

  for (const line of ['CLIENT SETNAME a', 'client tracking on', 'READONLY', 'SSUBSCRIBE a']) {
    assert.match(await send(2, line), /^\(error\) .* needs a lasting connection/, line);
  }
  assert.match(await send(2, 'UNWATCH'), /must be sent as a whole/);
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

test('the console starts at the server of its page, and follows the page', async () => {
  const home = (await cluster.leader()) === 2 ? 3 : 2;
  await page.goto(cluster.url(home));
  const chooser = page.getByLabel('Server for the console');
  await waitFor('the list of servers', () => chooser.inputValue());
  assert.equal(await chooser.inputValue(), String(home));
  assert.equal(await send(home, 'SET color blue'), 'OK');
  cluster.kill(home);
  await chooser.locator('option:disabled', { hasText: `n${home} (unreachable)` })
    .waitFor({ state: 'attached' });
  assert.equal(await send(null, 'GET color'), 'blue');
});
