// The page that `sim --html` writes, opened as a file.
import assert from 'node:assert/strict';
import fs from 'node:fs/promises';
import path from 'node:path';
import { after, before, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { overlappingLabels } from './labels.js';
import { openPage, run, temporaryDirectory } from './support.js';

const EMBEDDED = /(<script type="application\/json" id="recording">)(.*?)(<\/script>)/s;

let directory, source, recording, browser, page, url;
const requests = [];

before(async () => {
  directory = await temporaryDirectory();
  const file = path.join(directory, 'replay.html');
  const { code, stderr } = await run(['sim', '--seed', '7', '--break-at', '900', '--html', file]);
  assert.equal(code, 1, stderr);
  source = await fs.readFile(file, 'utf8');
  recording = JSON.parse(EMBEDDED.exec(source)[2]);
  url = pathToFileURL(file).href;
  browser = await openPage('about:blank');
  page = browser.page;
  page.on('request', (request) => requests.push(request.url()));
  await page.goto(url);
});

after(async () => {
  await browser?.close();
  await fs.rm(directory, { recursive: true });
});

const click = (name) => page.getByRole('button', { name, exact: true }).click();
const restsAt = (step) => page.waitForSelector(`.player[data-step="${step}"]:not([data-moving])`);
const currentStep = async () => Number(await page.getAttribute('.player', 'data-step'));

/** What the board says about servers, logs, messages and events. */
function board() {
  const parts = '[data-server], [data-log], .log-cell[data-stage], [data-message], [data-event]';
  return page.$$eval(`.player-board :is(${parts})`, (elements) =>
    elements.map((it) => JSON.stringify(Object.entries(it.dataset).sort())).sort(),
  );
}

test('stepping back shows what stepping forward showed', async () => {
  const elected = recording.steps.findIndex((step) => step.events?.some((it) => it.tag === 'C2'));
  await page.goto(`${url}#step=${elected - 1}`);
  await restsAt(elected - 1);
  const beforeElection = await board();
  assert.equal(await page.locator('[data-server][data-role="leader"]').count(), 0);
  await click('Step forward');
  await restsAt(elected);
  assert.equal(await page.locator('[data-server][data-role="leader"]').count(), 1);
  await page.waitForURL(`${url}#step=${elected}`);
  await page.keyboard.press('ArrowLeft');
  await restsAt(elected - 1);
  assert.deepEqual(await board(), beforeElection);
  await page.keyboard.press('n');
  await restsAt(elected);
});

test('it plays, pauses, and follows a click in the diagram', async () => {
  await page.keyboard.press('Home');
  await click('Play');
  await page.waitForFunction(() => document.querySelector('.player').dataset.step >= 2);
  await click('Pause');
  await page.waitForSelector('.player:not([data-moving])');
  await page.keyboard.press('Home');
  const area = await page.locator('.st-area').boundingBox();
  const x = area.x + area.width / 2;
  await page.mouse.click(x, area.y + area.height / 2);
  assert.ok((await currentStep()) > 10);
  const cursor = await page.locator('.st-cursor').boundingBox();
  assert.ok(Math.abs(cursor.x - x) < 10, `the cursor is at ${cursor.x}, not ${x}`);
});

test('the jump to the violation explains it, and everything fits the window', async () => {
  const { violation, command } = recording;
  const explanation = page.locator('[data-part="violation"]');
  assert.equal(await explanation.isVisible(), false);
  await click('Jump to the violation');
  await restsAt(violation.step);
  await page.getByRole('heading', { name: violation.property }).waitFor();
  const text = await explanation.innerText();
  for (const part of [violation.detail, command]) assert.ok(text.includes(part), text);
  assert.equal(await page.locator('.st-violation').count(), 1);
  for (const [width, height] of [[1920, 1080], [1366, 768]]) {
    await page.setViewportSize({ width, height });
    const { scrollWidth, scrollHeight } = await page.evaluate(() => {
      const { scrollWidth, scrollHeight } = document.documentElement;
      return { scrollWidth, scrollHeight };
    });
    assert.deepEqual([scrollWidth, scrollHeight], [width, height]);
  }
});

test('heartbeats can be hidden', async () => {
  const heartbeats = page.locator('.st-area [data-family="heartbeat"]');
  assert.ok((await heartbeats.count()) > 0);
  await page.getByRole('checkbox', { name: 'Heartbeats' }).uncheck();
  assert.equal(await heartbeats.count(), 0);
  assert.ok((await page.locator('.st-area .st-message').count()) > 0);
});

test('a recording without keys shows the other parts, and no labels overlap', async () => {
  assert.ok(recording.steps.every((step) => !step.stores && !step.reveals));
  const cards = await page.locator('.board > .card:visible h2').allTextContents();
  assert.deepEqual(cards, ['Cluster', 'Logs', 'Timeline']);
  for (let step = 0; step < recording.steps.length; step += 37) {
    await page.goto(`${url}#step=${step}`);
    await restsAt(step);
    assert.deepEqual(await page.locator('.player').evaluate(overlappingLabels), [], `step ${step}`);
  }
});

/** Opens the page with another recording. */
async function openAtEnd(name, json) {
  const embed = (_, open, __, close) => open + json.replaceAll('<', '\\u003c') + close;
  const file = path.join(directory, name);
  await fs.writeFile(file, source.replace(EMBEDDED, embed));
  await page.goto(`${pathToFileURL(file)}#step=99999999`);
}

test('the offending entry is marked, and stays in view however long the logs grow', async () => {
  const first = recording.steps.flatMap((step) => step.servers ?? []).find((it) => it.state).state;
  const entry = (_, i) => (i === 2
    ? { index: 3, kind: 'no-op', text: 'no-op', is_offending: true }
    : { index: i + 1, kind: 'command', text: `SET x ${i}` });
  const servers = (last) => [1, 2, 3].map((id) => ({ id, condition: 'up', notes: [], state: {
    ...first, id, snapshot: null, first_index: 1, last_index: last, commit_index: 0,
    terms: [{ term: 1, first: 1, last }], entries: Array.from({ length: last }, entry),
  } }));
  const steps = [3, 12, 150].map((last) => ({ time_us: last, servers: servers(last) }));
  const violation = { ...recording.violation, step: 2 };
  const fields = { server_ids: [1, 2, 3], steps, messages: [], violation };
  await openAtEnd('offending.html', JSON.stringify({ ...recording, ...fields }));
  for (const step of [2, 1, 0]) {
    await restsAt(step);
    const marked = await page.locator('[data-offending]:visible').evaluateAll((all) =>
      all.map((it) => `${it.dataset.index} ${getComputedStyle(it).opacity}`));
    assert.deepEqual(marked, ['3 1', '3 1', '3 1'], `step ${step}`);
    assert.deepEqual(await page.locator('.player').evaluate(overlappingLabels), []);
    await page.keyboard.press('ArrowLeft');
  }
});

test('markup in a recording stays text', async () => {
  const markup = '<img src=x><b>bold</b>';
  const keys = 'title summary command omitted property detail rule source diff text'.split(' ');
  const replace = (key, value) => (keys.includes(key) ? markup : value);
  await openAtEnd('markup.html', JSON.stringify({ ...recording, faults: [markup] }, replace));
  await restsAt(recording.steps.length - 1);
  const facts = await page.locator('[data-part="violation"] dd').allTextContents();
  assert.deepEqual(facts, Array(5).fill(markup));
  assert.equal(await page.textContent('h1'), markup);
  assert.equal(await page.locator('img, b:text-is("bold")').count(), 0);
});

test('the pages have requested nothing, and logged no error', () => {
  const files = requests.map((it) => path.basename(new URL(it).pathname));
  assert.deepEqual(files, ['replay.html', 'offending.html', 'markup.html']);
  assert.deepEqual(browser.errors, []);
});

test("the counter uses the simulator's numbers, as --html-from does", async () => {
  const steps = recording.steps.map((step, at) => ({ ...step, run_step: 5000 + 2 * at }));
  const json = JSON.stringify({ ...recording, steps }).replaceAll('<', '\\u003c');
  const file = path.join(directory, 'numbered.html');
  await fs.writeFile(file, source.replace(EMBEDDED, (_, start, old, end) => start + json + end));
  await page.goto(`${pathToFileURL(file).href}#step=1`);
  await restsAt(1);
  const expected = RegExp(`^Step 5002 of ${steps.at(-1).run_step} `);
  assert.match(await page.innerText('.player-counter'), expected);
});
