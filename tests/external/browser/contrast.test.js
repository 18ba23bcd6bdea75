// The text of log entries meets the contrast that WCAG AA requires.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { openPage } from './support.js';

/** Runs in the page. Draws every kind of entry, and measures the contrast of its text. */
function measureEntries() {
  const canvas = new OffscreenCanvas(1, 1).getContext('2d', { willReadFrequently: true });
  const card = document.querySelector('.card');
  const luminance = (color, opacity) => {
    for (const layer of [[getComputedStyle(card).backgroundColor, 1], [color, opacity]]) {
      [canvas.fillStyle, canvas.globalAlpha] = layer;
      canvas.fillRect(0, 0, 1, 1);
    }
    const [red, green, blue] = [...canvas.getImageData(0, 0, 1, 1).data].map((it) => it / 255)
      .map((it) => (it <= 0.04045 ? it / 12.92 : ((it + 0.055) / 1.055) ** 2.4));
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
  };
  const measure = (term, stage, isInternal) => {
    const cell = card.appendChild(document.createElement('div'));
    [cell.className, cell.dataset.stage] = ['log-cell', stage];
    cell.toggleAttribute('data-internal', isInternal);
    cell.style.setProperty('--term', `var(--term-${term})`);
    const { color, backgroundColor, opacity } = getComputedStyle(cell);
    const both = [color, backgroundColor].map((it) => luminance(it, Number(opacity)) + 0.05);
    return { term, stage, isInternal, contrast: Math.max(...both) / Math.min(...both) };
  };
  return [...Array(9).keys()].flatMap((term) => ['committed', 'uncommitted', 'not durable']
    .flatMap((stage) => [measure(term, stage, false), measure(term, stage, true)]));
}

test('every kind of entry is readable in both themes', async (t) => {
  const { page, close } = await openPage('about:blank');
  t.after(close);
  await page.setContent('<div class="board"><section class="card"></section></div>');
  for (const name of ['base', 'picture-logs', 'picture']) {
    const file = new URL(`../../../src/dashboard/web/styles/${name}.css`, import.meta.url);
    await page.addStyleTag({ path: fileURLToPath(file) });
  }
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme });
    const entries = await page.evaluate(measureEntries);
    assert.deepEqual(entries.filter((it) => !(it.contrast >= 4.5)), [], colorScheme);
  }
});
