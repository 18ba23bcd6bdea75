// The teaching controls, against real servers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openPage, startCluster, waitFor } from './support.js';

test('a teacher breaks and repairs a cluster from the page', async (t) => {
  const cluster = await startCluster({ teaching: true });
  t.after(() => cluster.stop());
  const { page, errors, close } = await openPage(cluster.url(1));
  t.after(close);
  await page.emulateMedia({ reducedMotion: 'reduce' });

  const verdict = (hasText) => page.locator('[data-verdict]', { hasText }).waitFor();
  const whole = () => verdict(/^n\d leads term \d+; 3 of 3 servers answer$/);
  const server = (id, condition = 'up') =>
    page.locator(`.ring-server[data-server="${id}"][data-condition="${condition}"]`);
  const link = (a, b) => page.locator(`[data-link="${Math.min(a, b)}-${Math.max(a, b)}"]`);
  const button = (name, scope = page) =>
    scope.getByRole('button', { name, exact: true, disabled: false });
  const choice = (name, value) => button(value, page.getByRole('group', { name }));
  const pressed = (locator) => locator.and(page.locator('[aria-pressed="true"]')).waitFor();
  const replied = (hasText) =>
    page.locator('[data-exchange][data-outcome="done"]', { hasText }).waitFor();

  await t.test('clicks on links partition the leader away, and Heal ends that', async () => {
    await whole();
    const old = await cluster.leader();
    const others = [1, 2, 3].filter((id) => id !== old);
    for (const id of others) {
      await link(old, id).click();
      await replied(`FAULT CUT ${Math.min(old, id)} ${Math.max(old, id)}`);
    }
    await verdict(RegExp(`^n[${others.join('')}] leads term \\d+; 3 of 3 .*; 2 links are cut$`));
    await cluster.leader(others);
    await button('Heal').click();
    await whole();
    await button('Write').click();
    await replied(/INCR demo→ 1$/);
    assert.match(await cluster.send(old, 'GET demo'), /1$/);
  });

  await t.test("the page's own server crashes and restarts", async () => {
    await server(1).click();
    await button('Crash').click();
    await server(1, 'crashed').waitFor();
    await verdict(/^n[23] leads term \d+; 2 of 3 servers answer$/);
    // A server announces its crash first, so the page can show it before the server is silent.
    const isSilent = async () => (await cluster.send(1, 'PING').catch(() => '')) !== '+PONG';
    await waitFor('the crash of n1', isSilent);
    await page.reload();
    await server(1, 'crashed').click();
    await button('Restart').click();
    await whole();
    await page.locator('[data-relay]', { hasText: /^via n1$/ }).waitFor();
    assert.match(await cluster.send(1, 'GET demo'), /1$/);
    await button('Close').click();
  });

  await t.test('the keyboard alone pauses a server and cuts a link', async () => {
    const tabTo = (locator) => waitFor('the focus', async () => {
      if (await locator.evaluate((element) => element === document.activeElement)) return true;
      await page.keyboard.press('Tab');
    });
    await page.getByRole('link', { name: 'Lessons' }).focus();
    await tabTo(server(2));
    await page.keyboard.press('Enter');
    await tabTo(button('Pause'));
    await page.keyboard.press('Space');
    await server(2, 'paused').waitFor();
    await page.keyboard.press('Space');
    await replied('FAULT RESUME 2');
    await page.keyboard.press('Escape');
    await server(2).and(page.locator(':focus')).waitFor();

    await page.getByRole('link', { name: 'Lessons' }).focus();
    await tabTo(link(1, 2));
    await page.keyboard.press('Enter');
    await verdict('1 link is cut');
    await page.keyboard.press('Enter');
    await replied('FAULT CONNECT 1 2');
    await whole();
  });

  await t.test('the controls show the faults that the cluster has, whoever set them', async () => {
    const leader = await cluster.leader();
    await server(leader === 1 ? 2 : 1).click();
    await page.locator('[data-progress]', { hasText: /match_index\d+next_index\d+/ }).waitFor();
    await page.locator('[data-memory] summary').click();
    await page.locator('[data-memory] dl', { hasText: /^store.+ of .+snapshots.+ of / }).waitFor();
    await page.locator('[data-memory] summary').click();
    const title = await server(3).evaluate((element) => {
      element.dispatchEvent(new MouseEvent('click', { bubbles: true }));
      return document.getElementById('server-title').textContent;
    });
    assert.equal(title, 'Server n3', 'the panel changes before the next frame');
    for (const [name, value] of [['disk', '50 ms'], ['Delay', '50 ms'], ['Drop', '20%']]) {
      await choice(name, value).click();
      await pressed(choice(name, value));
    }
    await button('Isolate').click();
    await button('Reconnect').waitFor();
    await cluster.send(2, 'FAULT HEAL');
    await pressed(choice('Drop', 'Off'));
    await choice('Slow motion', '5×').click();
    await pressed(choice('Slow motion', '5×'));
    await cluster.send(2, 'FAULT SLOW 2');
    await page.getByRole('group', { name: 'Slow motion' }).getByText('2×').waitFor();
  });

  assert.deepEqual(errors, []);

  await t.test('a first password brings up the login, with a warning and no error', async () => {
    await cluster.send(1, 'FAULT SLOW 1');
    await cluster.send(1, 'ACL SETUSER default >secret');
    await page.getByText('the password is sent unencrypted').waitFor();
    assert.equal(await page.locator('[data-gate] [role="alert"]').textContent(), '');
  });
});
