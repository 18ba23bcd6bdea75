// The committed `lessons.html`, opened as a file.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openPage } from './support.js';

const FILE = new URL('../../../src/docs/learn/lessons.html', import.meta.url).href;

test('the file plays a lesson, survives a reload, and makes no request', async (t) => {
  const { page, errors, close } = await openPage('about:blank', { width: 1280, height: 800 });
  t.after(close);
  const requests = [];
  page.on('request', (request) => requests.push(request.url()));
  const restsAt = (caption) => page.locator('.player:not([data-moving]) [data-part="count"]',
    { hasText: RegExp(`^${caption} of`) }).waitFor();

  await page.goto(FILE);
  await page.waitForSelector('[data-lesson]');
  assert.equal(await page.locator('[data-lesson]').count(), 9);
  assert.doesNotMatch(await page.innerText('.lesson-list > p'), /this cluster/);
  await page.getByRole('button', { name: 'Switch to the dark theme' }).click();
  await page.click('[data-lesson="basics"]');
  await page.getByLabel('Speed').selectOption('256');
  await page.getByRole('button', { name: 'Play', exact: true }).click();
  await restsAt(4);

  await page.reload();
  await restsAt(4);
  assert.equal(await page.getAttribute('html', 'data-theme'), 'dark');
  await page.getByRole('link', { name: 'Next lesson' }).click();
  await page.getByRole('link', { name: 'All lessons' }).click();
  await page.waitForSelector('[data-lesson]');
  assert.deepEqual(requests.filter((url) => !url.startsWith('data:') && !url.startsWith(FILE)), []);
  assert.deepEqual(errors, []);
});
