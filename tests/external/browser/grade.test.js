// The page that `lab grade` writes for a solution of `scratch` with a classic mistake.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs/promises';
import path from 'node:path';
import { after, before, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { openPage, run, temporaryDirectory } from './support.js';

const EMBEDDED = /(?<=<script type="application\/json" id="recording">).*?(?=<\/script>)/s;
const PRINT_SOLUTION = `from variants import *
print(source([*MISTAKES["longest-log-wins"][1:], NO_SNAPSHOTS]))`;

let directory, source, recording, mistakeStep, browser, page;

before(async () => {
  directory = await temporaryDirectory();
  const cwd = new URL('../../course/scratch', import.meta.url);
  const solution = execFileSync('python3', ['-B', '-c', PRINT_SOLUTION], { cwd });
  await fs.writeFile(path.join(directory, 'server.py'), solution);
  const options = ['--stage', 'replication', '--run', 'exec python3 -S server.py'];
  const { code, stdout, stderr } = await run(['lab', 'grade', directory, ...options]);
  assert.equal(code, 1, stdout + stderr);
  mistakeStep = Number(/cause +step (\d+)/.exec(stdout)[1]);
  source = await fs.readFile(/^ +page +(.*)/m.exec(stdout)[1], 'utf8');
  recording = JSON.parse(EMBEDDED.exec(source)[0]);
  browser = await openPage('about:blank');
  page = browser.page;
});

after(async () => {
  await browser?.close();
  await fs.rm(directory, { recursive: true });
});

const button = (name) => page.getByRole('button', { name, exact: true });
const restsAt = (step) => page.waitForSelector(`.player[data-step="${step}"]:not([data-moving])`);
const report = () => page.innerText('.commentary');

/** Loads the page afresh. `replacer` edits its recording, as in `JSON.stringify`. */
async function load({ hash = '', replacer } = {}) {
  const json = JSON.stringify(recording, replacer).replaceAll('<', '\\u003c');
  const file = path.join(directory, 'page.html');
  await fs.writeFile(file, replacer ? source.replace(EMBEDDED, () => json) : source);
  await page.goto('about:blank');
  await page.goto(pathToFileURL(file) + hash);
}

test('the page opens at the first mistake, and the violation leads back to it', async () => {
  await load();
  await restsAt(mistakeStep);
  assert.match(await report(), /^The first mistake.*less up-to-date.*receives RequestVote/s);
  assert.equal(await page.locator('.st-mistake, .scrubber [data-kind="mistake"]').count(), 2);
  await button('Jump to the violation').click();
  await restsAt(recording.violation.step);
  assert.match(await report(), RegExp(`^Violated.*step ${mistakeStep}: .*less up-to-date`, 's'));
  await button('Jump to the mistake').click();
  await restsAt(mistakeStep);
});

test('a step in the address wins, and M goes to the mistake', async () => {
  await load({ hash: '#step=0' });
  await restsAt(0);
  await page.keyboard.press('m');
  await restsAt(mistakeStep);
});

test('without a known mistake, the page opens at the violation', async () => {
  await load({ replacer: (key, value) => (key === 'events' ? value.slice(0, 1) : value) });
  await restsAt(recording.violation.step);
  assert.doesNotMatch(await report(), /mistake/);
});

test("a mutant's replay opens at its start", async () => {
  await load({ replacer: (key, value) => (key === 'diff' ? '-old\n+new' : value) });
  await restsAt(0);
});

test('the next and the previous event include elections', async () => {
  const isStop = ({ text }) => /becomes (candidate|leader)|crashes|first mistake/.test(text);
  const stops = [...recording.steps.keys()]
    .filter((step) => recording.steps[step].events.some(isStop));
  assert.ok(stops.length > 4, String(stops));
  await load({ hash: '#step=0' });
  for (const [key, steps] of [['n', stops], ['p', stops.toReversed().slice(1)]]) {
    for (const step of steps) {
      await page.keyboard.press(key);
      await restsAt(step);
    }
  }
});

test('messages are folded until they are opened, and then stay open', async () => {
  const message = recording.messages.find((it) => it.ended_step === mistakeStep && !it.is_lost);
  await load();
  assert.ok(!(await page.innerText('body')).includes(message.text));
  await page.click('summary:visible');
  assert.ok((await report()).includes(message.text));
  await page.keyboard.press('Home');
  await page.keyboard.press('m');
  assert.ok((await report()).includes(message.text));
});

test("a student's markup stays text, and a long word does not widen a phone's page", async () => {
  const markup = `<img src=x>${'x'.repeat(200)}`;
  await page.setViewportSize({ width: 390, height: 844 });
  await load({ replacer: (key, value) => (key === 'text' ? value + markup : value) });
  await page.click('summary:visible');
  assert.ok((await report()).split(markup).length > 3);
  assert.equal(await page.locator('img').count(), 0);
  assert.equal(await page.$eval('html', (it) => it.scrollWidth - it.clientWidth), 0);
});

test('the pages have logged no error', () => assert.deepEqual(browser.errors, []));
