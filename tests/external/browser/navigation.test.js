// A lesson behaves like a page: its address, Play, a presenter's keys, and what covers the page.
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { openPage, startCluster } from './support.js';

let cluster, browser, page;

before(async () => {
  cluster = await startCluster();
  browser = await openPage(`${cluster.url(1)}#lessons`, { width: 1024, height: 768 });
  page = browser.page;
  await page.emulateMedia({ reducedMotion: 'reduce' });
});

after(async () => {
  await browser?.close();
  await cluster?.stop();
});

const button = (name) => page.getByRole('button', { name, exact: true });
const link = (name) => page.getByRole('link', { name, exact: true });
const hash = () => page.evaluate(() => location.hash);
const restsAt = (caption) => page.locator('.player:not([data-moving]) [data-part="count"]',
  { hasText: RegExp(`^${caption} of`) }).waitFor();
const server = (id) => page.locator(`.lessons [data-server="${id}"]`);

async function open(name, caption) {
  await page.evaluate(() => (location.hash = '#lessons'));
  await page.waitForSelector('[data-lesson]');
  await page.evaluate((it) => (location.hash = it), `#lessons/${name}/${caption}`);
  await restsAt(caption);
}

test('the address has the caption, so a link, a reload and Back return to it', async () => {
  await open('figure-8', 3);
  await page.getByLabel('Speed').selectOption('256');
  await button('Next').click();
  await restsAt(4);
  assert.equal(await hash(), '#lessons/figure-8/4');
  await page.reload();
  await restsAt(4);
  assert.match(await page.textContent('.caption'), /^\(c\)/);
  assert.match(await page.title(), /^Figure 8: /);
  await link('Metrics').click();
  await page.waitForSelector('.player', { state: 'detached' });
  assert.equal(await page.title(), 'Raft dashboard');
  await page.evaluate(() => history.back());
  await restsAt(4);
  await page.evaluate(() => history.back());
  await page.waitForSelector('[data-lesson]');
  for (const [number, caption] of [['99', 7], ['-1', 1], ['7', 7], ['x', 1]]) {
    await page.evaluate((it) => (location.hash = it), `#lessons/figure-8/${number}`);
    await restsAt(caption);
  }
});

test('a reload returns to a step between two captions', async () => {
  await open('figure-8', 4);
  const step = Number(await page.getAttribute('.player', 'data-step')) + 3;
  for (let press = 0; press < 3; press += 1) await page.keyboard.press('ArrowRight');
  await page.waitForURL(/#lessons\/figure-8\/4\+3$/);
  await page.reload();
  await page.waitForSelector(`.player[data-step="${step}"]`);
});

test('Play leaves time to read each caption, and stops at a question', async () => {
  await open('basics', 1);
  const speed = 16;
  await page.getByLabel('Speed').selectOption(String(speed));
  const shown = await page.locator('.player').evaluate(async (player) => {
    const [caption, starts] = [player.querySelector('.caption'), []];
    const note = () => starts.push([performance.now(), caption.textContent.split(' ').length]);
    new MutationObserver(note).observe(caption, { childList: true });
    player.querySelector('[data-action="play"]').click();
    while (player.hasAttribute('data-moving')) await new Promise(requestAnimationFrame);
    return starts.slice(1).map(([end], i) => ({ ms: end - starts[i][0], words: starts[i][1] }));
  });
  await restsAt(4);
  assert.equal(shown.length, 2);
  for (const { ms, words } of shown) assert.ok(ms * speed > 150 * words, `${words} in ${ms} ms`);
  await button('Play').click();
  await restsAt(15);
});

test('the keys turn the page, whichever control was used last', async () => {
  await open('basics', 1);
  const speed = page.getByLabel('Speed');
  await speed.selectOption('256');
  await speed.focus();
  for (const [key, caption] of [['n', 2], ['PageDown', 3], ['PageUp', 2], ['p', 1]]) {
    await page.keyboard.press(key);
    await restsAt(caption);
  }
  assert.equal(await speed.inputValue(), '256');
  await button('Next').click();
  await restsAt(2);
  await page.keyboard.press('Space');
  await restsAt(4);
  await page.keyboard.press('Shift+Tab');
  await page.keyboard.press('Space');
  await restsAt(3); // Space still presses the button that the keyboard has reached
});

test('the pictures agree with their captions', async () => {
  await open('snapshot', 5);
  await page.getByText('receiving a snapshot: 40 %').waitFor();
  await open('snapshot', 6);
  assert.match(await page.innerText('.lessons [data-log="3"]'), /snapshot\sto 5/);
  assert.doesNotMatch(await page.innerText('.lessons [data-log="3"]'), /receiving/);
  await open('membership', 4);
  assert.equal(await server(4).getAttribute('data-status'), 'learner');
  await open('membership', 6);
  assert.match(await server(3).getAttribute('aria-label'), /non-member.*removed/);
  assert.equal(await server(4).getAttribute('data-status'), 'follower');
  await open('basics', 16);
  const timer = await server(3).locator('.ring-remaining').getAttribute('stroke-dasharray');
  assert.ok(parseFloat(timer) > 0 && parseFloat(timer) < 50, `n3 has ${timer} left`);
});

test('a phone shows the picture and Next together, on its side too', async () => {
  for (const [width, height] of [[390, 720], [844, 390]]) {
    await page.setViewportSize({ width, height });
    for (const name of ['basics', 'log-repair']) {
      await open(name, 1);
      await page.getByLabel('Speed').selectOption('256');
      const hidden = await page.locator('.player').evaluate(async (player) => {
        player.parentElement.scrollIntoView();
        const [next, found] = [player.querySelector('[data-action="next"]'), new Set()];
        while (!next.hasAttribute('aria-disabled')) {
          next.click();
          do await new Promise(requestAnimationFrame); while (player.hasAttribute('data-moving'));
          await new Promise(requestAnimationFrame);
          for (const part of [next, ...player.querySelectorAll('.board-cluster, .log-name')]) {
            const { x, width, top, bottom } = part.getBoundingClientRect();
            const isSeen = (y) => part.contains(document.elementFromPoint(x + width / 2, y));
            if (width > 0 && !(isSeen(top + 2) && isSeen(bottom - 2))) found.add(part.className);
          }
        }
        return [...found];
      });
      assert.deepEqual(hidden, [], `${name} at ${width} × ${height}`);
    }
  }
  await page.setViewportSize({ width: 1024, height: 768 });
});

test('legends and filters are readable on a projector', async () => {
  await open('snapshot', 1);
  const sizes = await page.$$eval('.lessons :is(.board-legend li, .player-hints)', (all) =>
    all.map((it) => parseFloat(getComputedStyle(it).fontSize)));
  assert.ok(sizes.length > 0 && Math.min(...sizes) >= 11, String(sizes));
  const missing = await page.$$eval('.lessons .board-timeline select', (all) => all.map((it) => {
    const { width } = it.getBoundingClientRect();
    it.style.minWidth = 'max-content';
    return it.getBoundingClientRect().width - width;
  }));
  assert.deepEqual(missing, [0, 0]);
});

test('Back closes the diagram of EXPLAIN', async () => {
  await open('basics', 1);
  await link('Cluster').click();
  // The page has shown only lessons, so the console knows no server before the first report.
  await page.waitForSelector('.view-cluster [data-role="leader"]');
  await page.locator('.console textarea').fill('EXPLAIN SET a 1');
  await page.keyboard.press('Enter');
  await page.waitForSelector('dialog[open]');
  await page.evaluate(() => history.back());
  await restsAt(1);
  assert.equal(await page.locator('dialog[open]').count(), 0);
  await button('Next').click();
  await restsAt(2);
  assert.deepEqual(browser.errors, []);
});

test("without the page's server, the problems cover nothing, and a lesson opens", async () => {
  await link('Cluster').click();
  await Promise.all([page.waitForResponse(/membership\.json$/), page.reload()]);
  await page.waitForSelector('[data-role="leader"]');
  cluster.kill(1);
  await page.locator('.problems-count').click();
  const list = page.getByRole('list', { name: 'Problems' });
  await list.getByText('peer-unreachable').first().waitFor();
  // The list changes its height as reports arrive, so both edges are read in the same frame.
  const gap = await list.evaluate((it) =>
    document.querySelector('.view-cluster .board').getBoundingClientRect().top -
      it.getBoundingClientRect().bottom);
  assert.ok(gap >= 0, `the list covers ${-gap} pixels of the board`);
  await page.keyboard.press('Escape');
  await list.waitFor({ state: 'hidden' });
  await open('membership', 2);
});
