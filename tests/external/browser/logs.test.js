// Every log can be seen: Figure 7 on a projector, a conflict in a real cluster, and a long replay.
import assert from 'node:assert/strict';
import fs from 'node:fs/promises';
import path from 'node:path';
import { after, before, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { findConflict } from '../../../src/dashboard/web/picture/logs/conflicts.js';
import { openPage, run, startCluster, temporaryDirectory, waitFor } from './support.js';

let cluster, browser, page;

before(async () => {
  cluster = await startCluster({ teaching: true });
  browser = await openPage(`${cluster.url(1)}#lessons`);
  page = browser.page;
  await page.emulateMedia({ reducedMotion: 'reduce' });
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

/** For each log, the entries that are on the screen and not covered. */
const visibleLogs = () => page.evaluate(async () => {
  for (let frame = 0; frame < 3; frame += 1) await new Promise(requestAnimationFrame);
  const isSeen = (cell) => {
    const { x, width, top, bottom } = cell.getBoundingClientRect();
    return [top + 3, bottom - 3].every((y) => document.elementFromPoint(x + width / 2, y) === cell);
  };
  return [...document.querySelectorAll('[data-log]')].filter((log) => log.checkVisibility())
    .map((log) => [...log.querySelectorAll('.log-cell')].filter(isSeen).map((cell) => ({
      index: Number(cell.dataset.index),
      text: cell.textContent + (cell.hasAttribute('data-conflict') ? '!' : ''),
    })));
});

const visibleTerms = async () =>
  (await visibleLogs()).map((cells) => cells.map((cell) => cell.text).join(' '));
const button = (name) => page.getByRole('button', { name, exact: true });

test('all of Figure 7 is on the screen, with its conflicts once there is a leader', async () => {
  await page.click('[data-lesson="log-repair"]');
  await page.waitForSelector('.player');
  const sizes = [[1024, 768], [1024, 640], [1152, 864], [1180, 820], [1280, 800], [390, 720]];
  for (const [width, height] of [...sizes, [844, 390]]) {
    await page.setViewportSize({ width, height });
    await page.locator('.lessons').evaluate((it) => it.scrollIntoView());
    assert.deepEqual(await visibleTerms(), [
      '1 1 1 4 4 5 5 6 6 6', '1 1 1 4 4 5 5 6 6', '1 1 1 4', '1 1 1 4 4 5 5 6 6 6 6',
      '1 1 1 4 4 5 5 6 6 6 7 7', '1 1 1 4 4 4 4', '1 1 1 2 2 2 3 3 3 3 3',
    ], `${width} × ${height}`);
  }
  await page.setViewportSize({ width: 1024, height: 640 });
  await page.goto(`${cluster.url(1)}#lessons/log-repair/3`);
  await page.getByText('3 of 8').waitFor();
  assert.deepEqual(await visibleTerms(), [
    '1 1 1 4 4 5 5 6 6 6 8', '1 1 1 4 4 5 5 6 6', '1 1 1 4', '1 1 1 4 4 5 5 6 6 6 6!',
    '1 1 1 4 4 5 5 6 6 6 7! 7!', '1 1 1 4 4 4! 4!', '1 1 1 2! 2! 2! 3! 3! 3! 3! 3!',
  ]);
  const colors = await page.$$eval('.log-cell[data-stage]', (all) =>
    all.map((cell) => getComputedStyle(cell).color));
  assert.equal(new Set(colors).size, 8, 'each term has a colour of its own');
});

test('the write of a cut-off leader stays marked, and the logs scroll back to it', async () => {
  await page.goto(`${cluster.url(1)}#cluster`);
  const old = await cluster.leader();
  const others = [1, 2, 3].filter((id) => id !== old);
  const row = page.locator(`[data-log="${old}"]`);
  await page.locator(`[data-server="${old}"][data-role="leader"]`).click();
  // In slow motion, the leader does not step down before the write.
  await cluster.send(old, 'FAULT SLOW 100');
  await button('Isolate').click();
  await button('Reconnect').waitFor();
  await button('Write here').click();
  await row.locator('[data-text^="INCR"]').waitFor();
  await cluster.send(old, 'FAULT SLOW 1');
  const leader = await cluster.leader(others);
  const conflict = row.locator('.log-cell[data-conflict][data-text^="INCR"]');
  await conflict.waitFor();

  for (let write = 0; write < 20; write += 1) await cluster.send(leader, `SET k ${write}`);
  const newest = page.locator(`[data-log="${leader}"] [data-text="SET k 19"]`);
  await newest.waitFor();
  await row.getByText(/^conflict at \d+ · \d+ behind$/).click();
  await conflict.waitFor();
  assert.equal(await newest.count(), 0);
  await button('Follow the logs').click();
  await newest.waitFor();

  const firstIndex = async () => (await visibleLogs())[leader - 1][0].index;
  const start = await firstIndex();
  await button('Earlier entries').click();
  assert.ok((await firstIndex()) < start);
  await button('Later entries').click();
  assert.equal(await firstIndex(), start);
  await row.hover();
  await page.mouse.wheel(-4000, 0);
  await waitFor('index 1', async () => (await firstIndex()) === 1);

  await button('Write here').click();
  await page.locator('[data-exchange]', { hasText: /NOLEADER.*turn on slow motion/ }).waitFor();
  await button('Heal').click();
  await row.locator('[data-conflict]').first().waitFor({ state: 'detached' });
});

test('a conflict is remembered after the leader compacts, until the entry is gone', () => {
  const log = (...terms) => ({ first_index: terms[0][1], commit_index: 4,
    terms: terms.map(([term, first, last]) => ({ term, first, last })) });
  const [own, compacted] = [log([1, 1, 6]), log([2, 90, 99])];
  const conflict = findConflict(own, log([1, 1, 4], [2, 5, 9]), null);
  assert.deepEqual(conflict, { index: 5, term: 1 });
  assert.deepEqual(findConflict(own, compacted, conflict), conflict);
  assert.equal(findConflict(log([1, 1, 4]), compacted, conflict), null);
  assert.equal(findConflict(own, log([1, 1, 6], [3, 7, 7]), conflict), null);
});

test('a replay shows single entries where the logs part, however far one is ahead', async (t) => {
  const directory = await temporaryDirectory();
  t.after(() => fs.rm(directory, { recursive: true }));
  const file = path.join(directory, 'replay.html');
  await run(['sim', '--seed', '7', '--break-at', '100', '--html', file]);
  const pattern = /(id="recording">)(.*?)(<\/script>)/s;
  const source = await fs.readFile(file, 'utf8');
  const recording = JSON.parse(pattern.exec(source)[2]);
  const { state } = recording.steps.flatMap((step) => step.servers ?? []).find((it) => it.state);
  const servers = [264, 471, 263].map((last, i) => ({ id: i + 1, condition: 'up', notes: [],
    state: { ...state, id: i + 1, snapshot: { index: 200, term: 1 }, first_index: 201,
      last_index: last, commit_index: 262, terms: [{ term: 1, first: 201, last }],
      entries: [{ index: last, kind: 'command', text: 'SET a-long-key 1' }] } }));
  const json = JSON.stringify({ ...recording, server_ids: [1, 2, 3], messages: [], violation: null,
    steps: [{ time_us: 0, servers }] });
  await fs.writeFile(file, source.replace(pattern, (_, open, __, close) => open + json + close));
  await page.goto(pathToFileURL(file).href);
  await page.locator('[data-log="2"]').getByText('…471').waitFor();
  const indexes = (await visibleLogs()).map((cells) => cells.map((cell) => cell.index));
  assert.deepEqual([indexes[0].slice(-3), indexes[2].slice(-2)], [[262, 263, 264], [262, 263]]);
  assert.ok(indexes[1].includes(264), String(indexes[1]));
  assert.deepEqual(browser.errors, []);
});
