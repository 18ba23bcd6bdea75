// The Lessons tab of a real server.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { overlappingLabels } from './labels.js';
import { openPage, startCluster } from './support.js';

const PARTS = {
  keys: '.board-keys',
  cluster: '.board-cluster',
  logs: '.board-logs',
  timers: '[data-server="3"] .ring-timer',
  terms: '.ring-term',
  timeline: '.board-timeline',
  diagram: '.space-time',
};

let cluster, browser, page;

before(async () => {
  cluster = await startCluster({ size: 1 });
  browser = await openPage(`${cluster.url(1)}#lessons`);
  page = browser.page;
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

/**
 * Presses Next at the highest speed until the lesson ends, and then goes on to the next lesson.
 * Resolves to what each stop shows.
 */
function playThrough() {
  return page.locator('.player[data-step="0"]').evaluate(async (player, parts) => {
    const find = (selector) => player.querySelector(selector);
    const isShown = (element) => element.getBoundingClientRect().width > 0;
    const speed = find('[aria-label="Speed"]');
    speed.selectedIndex = speed.length - 1;
    speed.dispatchEvent(new Event('change'));
    const [next, caption, stops] = [find('[data-action="next"]'), find('.caption'), []];
    for (;;) {
      const cells = [...player.querySelectorAll('[data-log]')].map((log) =>
        log.querySelector('.log-cell[data-index="2"][data-stage]'),
      );
      stops.push({
        count: find('[data-part="count"]').textContent,
        step: Number(player.dataset.step),
        caption: caption.textContent,
        keys: [...player.querySelectorAll('.keys tbody tr')]
          .map((row) => [...row.cells].map((cell) => cell.textContent).join(' ')).join('; '),
        parts: Object.keys(parts).filter((name) => isShown(find(parts[name]))).join(' '),
        fits: caption.scrollHeight <= caption.clientHeight,
        termsAtIndex2: cells.map((cell) => cell?.textContent[0] ?? '-').join(' '),
      });
      if (next.hasAttribute('aria-disabled')) break;
      next.click();
      while (player.hasAttribute('data-moving')) await new Promise(requestAnimationFrame);
    }
    find('.commentary a:last-child').click();
    return stops;
  }, PARTS);
}

const played = new Map();

test('every lesson plays from caption to caption, and asks a question', async () => {
  await page.waitForSelector('[data-lesson]');
  const names = await page.$$eval('[data-lesson]', (all) => all.map((it) => it.dataset.lesson));
  assert.equal(names.length, 9);
  await page.click('[data-lesson="basics"]');
  for (const name of names) {
    assert.equal(await page.evaluate(() => location.hash), `#lessons/${name}`);
    const stops = await playThrough();
    const counts = stops.map((_, number) => `${number + 1} of ${stops.length}`);
    assert.deepEqual(stops.map((stop) => stop.count), counts, name);
    assert.deepEqual(stops.filter((stop) => !stop.fits), [], name);
    assert.ok(stops.some((stop) => stop.caption.includes('Question: ')), name);
    played.set(name, stops);
  }
});

test('Figure 8 shows an entry on a majority that is overwritten, or else committed', () => {
  const at = (name, part) => played.get(name).find((it) => it.caption.startsWith(part));
  assert.equal(at('figure-8', '(c)').termsAtIndex2, '2 2 2 - 3');
  assert.equal(at('figure-8', '(d)').termsAtIndex2, '2 3 3 3 3');
  assert.equal(played.get('figure-8').at(-1).termsAtIndex2, '3 3 3 3 3');
  assert.equal(played.get('figure-8-commit').at(0).termsAtIndex2, '2 2 2 - 3');
  assert.equal(played.get('figure-8-commit').at(-1).termsAtIndex2, '2 2 2 2 2');
});

/** The values without their immediate repetitions. */
const changes = (values) => values.filter((value, i) => value !== values[i - 1]);

test('the first lesson adds one part at a time, and the others show all from the start', () => {
  assert.deepEqual(changes(played.get('basics').map((stop) => stop.parts)), [
    'keys',
    'keys cluster',
    'keys cluster logs',
    'keys cluster logs timers',
    'keys cluster logs timers terms',
    'keys cluster logs timers terms timeline diagram',
  ]);
  assert.equal(played.get('snapshot')[0].parts, 'keys cluster logs timers terms timeline diagram');
  assert.equal(played.get('election')[0].parts, 'cluster logs timers terms timeline diagram');
});

test('copies disagree without Raft, and with it they only lag', () => {
  assert.deepEqual(changes(played.get('basics').map((stop) => stop.keys)), [
    '', 'x 1 1 1', 'x 2 2 3', 'x 3 3 2',
    '', 'x 1 – –', 'x 1 1 1', 'x 3 3 3', 'x 3 3 3; y – 7 7', 'x 3 3 3; y 7 7 7',
  ]);
  assert.ok(played.get('partitioned-leader').some((stop) => stop.keys === 'x 1 3 3'));
  assert.equal(played.get('snapshot').at(-1).keys, 'x 3 3 3; y 6 6 6');
});

async function open(name) {
  await page.goto(`${cluster.url(1)}#lessons`);
  await page.click(`[data-lesson="${name}"]`);
  await page.waitForSelector('.player[data-step="0"]');
}

/** Moves the scrubber, and waits until the cards have adapted to their sizes. */
function seek(step) {
  return page.locator('.scrubber input').evaluate(async (input, value) => {
    input.value = value;
    input.dispatchEvent(new Event('input'));
    for (let frame = 0; frame < 3; frame += 1) await new Promise(requestAnimationFrame);
    return Number(input.closest('.player').dataset.step);
  }, step);
}

test('every question has an answer, which is hidden until it is asked for', async () => {
  for (const [name, stops] of played) {
    await open(name);
    for (const { step } of stops.filter((stop) => stop.caption.includes('Question: '))) {
      await seek(step);
      const answer = page.locator('.question + .answer p');
      assert.equal(await answer.isVisible(), false, name);
      await page.getByText('Show the answer').press('Space');
      await page.getByText('Hide the answer').waitFor();
      const isInView = await answer.evaluate((it) => it.getBoundingClientRect().bottom
        <= it.closest('.caption').getBoundingClientRect().bottom + 1);
      assert.ok(isInView && (await answer.innerText()).length > 40, name);
      assert.equal(await page.getAttribute('.player', 'data-step'), String(step), name);
    }
  }
});

test('no labels overlap in any step of any lesson', async () => {
  for (const [name, stops] of played) {
    await open(name);
    for (let step = 0; step <= stops.at(-1).step; step += 1) {
      assert.equal(await seek(step), step);
      const overlaps = await page.locator('.player').evaluate(overlappingLabels);
      assert.deepEqual(overlaps, [], `${name}, step ${step}`);
    }
  }
});

test('the mark of a copy that differs is explained, and is no part of the value', async () => {
  await open('basics');
  await seek(played.get('basics')[2].step);
  const mark = await page.$eval('[data-behind]', (cell) =>
    [getComputedStyle(cell, '::before').content, getComputedStyle(cell).textDecorationLine]);
  assert.deepEqual(mark, ['none', 'underline']);
  assert.match(await page.innerText('.lessons .keys-note'), /^Underlined: /);
});

test('the first lesson links to the paper, and explains linearizability', async () => {
  await open('basics');
  const link = page.getByRole('link', { name: 'Raft paper' });
  assert.equal(await link.getAttribute('href'), 'https://raft.github.io/raft.pdf');
  assert.ok(played.get('basics').some((stop) => stop.caption.includes('called linearizable')));
});

/** Those of `selectors` whose element is displayed, but partly off the screen or covered. */
const outOfView = (selectors) => page.evaluate((all) => all.filter((selector) => {
  const element = document.querySelector(selector);
  const { x, width, top, bottom } = element.getBoundingClientRect();
  const isSeen = (y) => element.contains(document.elementFromPoint(x + width / 2, y));
  return width > 0 && !(isSeen(top + 2) && isSeen(bottom - 2));
}), selectors);

test('a phone shows each caption together with the cluster, the logs and the keys', async () => {
  await page.setViewportSize({ width: 390, height: 720 });
  for (const [name, stops] of played) {
    await open(name);
    for (const { step } of stops) {
      await seek(step);
      const hidden = await outOfView(['.commentary', PARTS.cluster, PARTS.logs, PARTS.keys]);
      assert.deepEqual(hidden, [], `${name}, step ${step}`);
    }
    await page.locator(PARTS.diagram).evaluate((it) => it.scrollIntoView(false));
    assert.deepEqual(await outOfView(['.commentary', PARTS.diagram]), [], name);
  }
  await open('log-repair');
  await seek(0);
  assert.equal(await page.locator('[data-log="5"] .log-cell[data-stage]').count(), 12);
});

test('a small phone shows all seven logs of Figure 7', async () => {
  await page.setViewportSize({ width: 360, height: 640 });
  await open('log-repair');
  await seek(played.get('log-repair')[5].step);
  assert.deepEqual(await outOfView(['.commentary', '[data-log="6"]', '[data-log="7"]']), []);
});

test('a projector shows whole answers, entries and notes', async () => {
  await page.setViewportSize({ width: 1024, height: 768 });
  for (const [name, stops] of played) {
    await open(name);
    for (const { step } of stops.filter((stop) => stop.caption.includes('Question: '))) {
      await seek(step);
      await page.getByText('Show the answer').click();
      const excess = await page.$eval('.caption', (it) => it.scrollHeight - it.clientHeight);
      assert.equal(excess, 0, `${name}, step ${step}`);
    }
  }
  for (const [name, caption] of [['snapshot', 5], ['basics', 20], ['membership', 6]]) {
    await open(name);
    await seek(played.get(name)[caption - 1].step);
    const cut = await page.locator('.player .log-rows').evaluate((rows) => {
      const pen = document.createElement('canvas').getContext('2d');
      const cells = [...rows.querySelectorAll('[data-text]')].filter((cell) => {
        const { font, width } = getComputedStyle(cell, '::after');
        pen.font = font;
        return pen.measureText(cell.dataset.text).width > parseFloat(width) + 0.1;
      });
      const notes = [...rows.querySelectorAll('.log-note')].filter((note) =>
        note.getBoundingClientRect().right > rows.getBoundingClientRect().right + 1);
      return [...cells, ...notes].map((it) => it.dataset.text ?? it.textContent);
    });
    assert.deepEqual(cut, [], name);
  }
});

test('an unknown lesson shows the list, and nothing has logged an error', async () => {
  await page.goto(`${cluster.url(1)}#lessons/nothing`);
  await page.getByRole('alert').filter({ hasText: 'There is no lesson' }).waitFor();
  assert.equal(await page.locator('.player').count(), 0);
  assert.deepEqual(browser.errors, []);
});
