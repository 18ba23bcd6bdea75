// The Lessons tab of a real server.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openPage, startCluster } from './support.js';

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
  return page.locator('.player[data-step="0"]').evaluate(async (player) => {
    const find = (selector) => player.querySelector(selector);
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
        caption: caption.textContent,
        fits: caption.scrollHeight <= caption.clientHeight,
        termsAtIndex2: cells.map((cell) => cell?.textContent[0] ?? '-').join(' '),
      });
      if (next.hasAttribute('aria-disabled')) break;
      next.click();
      while (player.hasAttribute('data-moving')) await new Promise(requestAnimationFrame);
    }
    find('.commentary a:last-child').click();
    return stops;
  });
}

const played = new Map();

test('every lesson plays from caption to caption, and ends with a question', async () => {
  await page.waitForSelector('[data-lesson]');
  const names = await page.$$eval('[data-lesson]', (all) => all.map((it) => it.dataset.lesson));
  assert.equal(names.length, 8);
  await page.click('[data-lesson="election"]');
  for (const name of names) {
    assert.equal(await page.evaluate(() => location.hash), `#lessons/${name}`);
    const stops = await playThrough();
    const counts = stops.map((_, number) => `${number + 1} of ${stops.length}`);
    assert.deepEqual(stops.map((stop) => stop.count), counts, name);
    assert.deepEqual(stops.filter((stop) => !stop.fits), [], name);
    assert.match(stops.at(-1).caption, /Question: /, name);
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

test('an unknown lesson shows the list, and nothing has logged an error', async () => {
  await page.goto(`${cluster.url(1)}#lessons/nothing`);
  await page.getByRole('alert').filter({ hasText: 'There is no lesson' }).waitFor();
  assert.equal(await page.locator('.player').count(), 0);
  assert.deepEqual(browser.errors, []);
});
