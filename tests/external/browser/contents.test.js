// What the live page shows of the data: the commands in the logs, and each server's keys.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { overlappingLabels } from './labels.js';
import { openPage, startCluster, waitFor } from './support.js';

let cluster, browser, page, leader;

before(async () => {
  cluster = await startCluster({ teaching: true });
  leader = await cluster.leader();
  browser = await openPage(cluster.url(1));
  page = browser.page;
  await page.emulateMedia({ reducedMotion: 'reduce' }); // spares the processor
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

/** Repeats a write that an election has interrupted. */
const write = (command) =>
  waitFor(command, async () => (await cluster.send(leader, command)).startsWith('+'));

/** Waits until the table has this row: a key, and its value on each server. */
const hasRow = (...cells) => waitFor(`the row ${cells}`, async () => {
  const rows = await page.$$eval('.keys tbody tr', (all) =>
    all.map((row) => JSON.stringify([...row.cells].map((cell) => cell.textContent))));
  return rows.includes(JSON.stringify(cells));
});

/** How the cells that match `selector` are drawn, in the log of n1. */
const cells = (selector) => page.$$eval(`[data-log="1"] .log-cell${selector}`, (all) =>
  all.map((cell) => {
    const { content, display, width } = getComputedStyle(cell, '::after');
    const isDrawn = display !== 'none' && parseFloat(width) > 30;
    const isPale = getComputedStyle(cell).getPropertyValue('--pale') !== '';
    // Firefox does not resolve `attr()` in a computed style.
    const text = content === 'attr(data-text)' ? `"${cell.dataset.text}"` : content;
    return { text: isDrawn && text, isPale };
  }));

test('internal entries stand back, and commands do not', async () => {
  await page.getByText('No keys yet.').waitFor();
  await write('SET a 1');
  await hasRow('a', '1', '1', '1');
  await page.locator('[data-log="1"] [data-text="SET a 1"]').waitFor();
  assert.deepEqual(await cells('[data-text="SET a 1"]'), [{ text: '"SET a 1"', isPale: false }]);
  const internal = await cells(':is([data-text="no-op"], [data-text="internal"])');
  assert.ok(internal.length > 0 && internal.every((it) => it.isPale));
});

test('a long log still shows its commands, and the table states its limit', async () => {
  for (let number = 10; number < 70; number += 1) await write(`SET key${number} ${number}`);
  await page.locator('[data-log="1"] [data-text="SET key69 69"]').waitFor();
  await page.getByText('The first 32 of 61 keys.').waitFor();
  for (const [width, height] of [[1920, 1080], [1024, 600], [420, 800], [1366, 768]]) {
    await page.setViewportSize({ width, height });
    await page.evaluate(async () => {
      for (let frame = 0; frame < 4; frame += 1) await new Promise(requestAnimationFrame);
    });
    const texts = (await cells('[data-stage]:not([data-internal])')).map((it) => it.text);
    assert.ok(texts.length > 0 && texts.every((it) => /^"SET key\d+ \d+"$/.test(it)), `${texts}`);
    assert.deepEqual(await page.locator('body').evaluate(overlappingLabels), [], `at ${width} px`);
  }
});

test('a server that is cut off keeps its old value, and values stay text', async () => {
  leader = await cluster.leader();
  const [isolated, markup] = [(leader % 3) + 1, '<img/src=x/onerror=alert(1)>'];
  await cluster.send(leader, `FAULT ISOLATE ${isolated}`);
  await write(`SET a ${markup}`);
  await hasRow('a', ...[1, 2, 3].map((id) => (id === isolated ? '1' : markup)));
  await page.getByText('The copies differ').waitFor();
  assert.deepEqual(await page.locator('body').evaluate(overlappingLabels), []);
  await cluster.send(leader, 'FAULT HEAL');
  await hasRow('a', markup, markup, markup);
  assert.equal(await page.locator('.keys [data-differs], .keys img').count(), 0);
  assert.deepEqual(browser.errors, []);
});

const filter = (text) => page.getByRole('searchbox', { name: 'Start of the keys' }).fill(text);

test('a filter finds keys among thousands, and bytes look the same everywhere', async () => {
  const many = Array.from({ length: 3000 }, (_, number) => `b${number} 1`);
  await write(`MSET ${many.join(' ')}`);
  await filter('b2999');
  await hasRow('b2999', '1', '1', '1');
  await filter('z');
  await page.getByText('No such key.').waitFor();
  const input = page.getByRole('textbox', { name: 'Command' });
  const values =
    ['Zürich', 'हिन्दी', '"\\x00*"', '"\\xff"', '"\\\\xff\\x00"', '"a\\xe2\\x80\\x8b"'];
  for (const text of values) {
    const key = text.replace(/^"?/, '$&z');
    await write(`SET ${key} ${text}`);
    await hasRow(key, text, text, text);
    await waitFor(`${text} in the log`, async () => {
      const texts = await page.$$eval('[data-log="1"] [data-text]', (all) =>
        all.map((cell) => cell.dataset.text));
      return texts.includes(`SET ${key} ${text}`);
    });
    await input.fill(`GET ${key}`);
    await input.press('Enter');
    const reply = page.locator('.console-row:last-child:not([aria-busy]) .console-replies');
    assert.equal(await reply.textContent(), text);
  }
  await write(`SET zlong a${'😀'.repeat(40)}`);
  await page.getByRole('cell', { name: `a${'😀'.repeat(15)}…(161 bytes)` }).nth(2).waitFor();
});

test('the filter takes a key as the card prints it', async () => {
  await write('MSET "bin\\xff" 1 "bin \\\\\\n" 2');
  for (const [text, key, value] of [
    ['bin\\xff', '"bin\\xff"', '1'],
    ['"bin \\\\\\n"', '"bin \\\\\\n"', '2'],
    ['"bin\\xff"', '"bin\\xff"', '1'],
    ['"bin \\x5', '"bin \\\\\\n"', '2'],
  ]) {
    await filter(text);
    await hasRow(key, value, value, value);
  }
});

test('the card says which database it shows', async () => {
  assert.match(await page.innerText('.board-keys'), /Database 0/);
});

test('copies are compared in full, and similar keys can be told apart beside a panel', async () => {
  const [long, key] = ['x'.repeat(70), (name) => `session:${'0'.repeat(60)}:${name}`];
  const change = (last) => write([
    'MULTI', `SET ${key('text')} ${long}${last}`, `DEL ${key('list')}`,
    `RPUSH ${key('list')} ${last}`, `HSET ${key('hash')} field ${last}`, 'EXEC'].join('\n'));
  await change(1);
  await write(`MULTI\nSADD ${key('same')} 1\nEXEC`);
  await filter('session');
  await page.getByRole('cell', { name: '(set)' }).nth(2).waitFor();
  const isolated = ((await cluster.leader()) % 3) + 1;
  await cluster.send(leader, `FAULT ISOLATE ${isolated}`);
  await change(2);
  const count = (selector) => page.locator(`.keys ${selector}`).count();
  await waitFor('three marks, all at the isolated server', async () =>
    `${[await count('[data-differs]'), await count('[data-behind]'),
      await count(`td:nth-of-type(${isolated})[data-behind]`)]}` === '3,3,3');

  await page.locator('[data-server="1"][data-condition]').click();
  const names = await page.$$eval('.keys tbody th', (all) =>
    all.filter((it) => it.scrollWidth <= it.clientWidth).map((it) => it.textContent));
  assert.equal(new Set(names).size, 4, `${names}`);
  await page.keyboard.press('Escape');
  await cluster.send(leader, 'FAULT HEAL');
  await waitFor('equal copies', async () => (await count('[data-differs]')) === 0);
});

test('clock entries are folded, so the last write stays in view even on a phone', async () => {
  await page.setViewportSize({ width: 390, height: 844 });
  await write('SET lock me EX 600');
  await waitFor('the write, and a run that is longer than the row', async () => {
    const texts = (await cells('[data-stage]')).map((it) => it.text).join(' ');
    return Number(/"SET lock me.*"clock ×(\d+)"/.exec(texts)?.[1]) >= 5;
  });
  assert.deepEqual(browser.errors, []);
});
