// The live page against real servers: elections, the loss of its own server, and the login.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openPage, startCluster, waitFor } from './support.js';

/** Waits until the page and the cluster agree on the leader, and resolves to its id. */
function agreedLeader(cluster, page, answering) {
  return waitFor('the page to show the leader', async () => {
    const id = await cluster.leader();
    const verdict = await page.locator('[data-verdict]').textContent();
    const drawn = await page.locator(`[data-server="${id}"][data-status="leader"]`).count();
    const expected = new RegExp(`^n${id} leads term \\d+; ${answering} of 3 servers answer$`);
    return drawn === 1 && expected.test(verdict) && id;
  });
}

const server = (page, id, condition) =>
  page.locator(`[data-server="${id}"][data-condition="${condition}"]`);

test('the page follows a cluster whose servers die', async (t) => {
  const cluster = await startCluster();
  t.after(() => cluster.stop());
  const home = ((await cluster.leader()) % 3) + 1;
  const { page, errors, close } = await openPage(cluster.url(home));
  t.after(close);

  /** Moves the leadership to a server for which `isWanted` holds. */
  const lead = (isWanted) => waitFor('a transfer', async () => {
    const leader = await agreedLeader(cluster, page, 3);
    if (isWanted(leader)) return leader;
    await cluster.send(leader, `RAFT TRANSFER ${[1, 2, 3].find(isWanted)}`);
  });

  await t.test('it shows messages, entries, WHY, and how to enable teaching', async () => {
    await page.locator('[data-message="Heartbeat"]').first().waitFor({ state: 'attached' });
    await page.emulateMedia({ reducedMotion: 'reduce' }); // spares the processor
    await cluster.send(home, 'SET <script>alert(1)</script> <b>');
    await page.locator(`[data-log="${home}"] [aria-label*="<script>alert(1)"]`).waitFor();
    await server(page, home, 'up').click();
    await page.locator('[data-why] li').first().waitFor();
    await page.getByText('--teaching').waitFor();
    assert.equal(await page.locator('[data-action]:visible').count(), 0);
    await page.getByRole('button', { name: 'Close' }).click();
  });

  await t.test('a killed leader is marked, and its successor is shown', async () => {
    const old = await lead((id) => id !== home);
    cluster.kill(old);
    const next = await agreedLeader(cluster, page, 2);
    await page.locator('[data-tag="C2"]', { hasText: `n${next} has a majority` }).last().waitFor();
    await server(page, old, 'unreachable').click();
    await page.getByText(`raft-server serve --config FILE --id ${old}`).waitFor();
    await page.locator('.problems-count').click();
    await page.locator('.problems li', { hasText: `cannot reach peer=n${old}` }).first().waitFor();
    await page.locator('.problems-count').click();
    await cluster.restart(old);
    await page.getByText(RegExp(`n${old} starts in term [1-9]`)).waitFor();
    assert.deepEqual(errors, []);
  });

  await t.test('the page outlives its own server, which was the leader', async () => {
    await lead((id) => id === home);
    cluster.kill(home);
    await agreedLeader(cluster, page, 2);
    await server(page, home, 'unreachable').waitFor();
    assert.match(await page.locator('[data-relay]').textContent(), RegExp(`since n${home} is not`));
    // The browser itself logs the failed request by which the page finds out.
    const failure = RegExp(`^Failed to load resource: net::ERR_\\w+ \\(${cluster.url(home)}api/`);
    assert.deepEqual(errors.splice(0).filter((it) => !failure.test(it)), []);
  });

  await t.test('without any server it says so, and then recovers by itself', async () => {
    for (const id of [1, 2, 3]) if (id !== home) cluster.kill(id);
    await page.locator('[data-banner]', { hasText: /No server answers.* s old/ }).waitFor();
    assert.equal(await page.locator('[data-server][data-condition="unreachable"]').count(), 3);
    await cluster.restart(home);
    await page.getByText(`n${home} cannot reach a majority`).waitFor();
    assert.equal(await page.locator('[data-banner]').isVisible(), false);
    assert.deepEqual(errors.filter((it) => !it.startsWith('Failed to load resource')), []);
  });
});

test('a secure cluster shows nothing before a login, and only while it is valid', async (t) => {
  const cluster = await startCluster({ secure: true });
  t.after(() => cluster.stop());
  await cluster.send(1, 'ACL SETUSER viewer on >pässword +info');
  await cluster.send(1, 'ACL SETUSER shop on >secret +get');
  const { page, errors, close } = await openPage(cluster.url(1));
  t.after(close);
  await page.emulateMedia({ reducedMotion: 'reduce' });
  const logIn = async (user, password) => {
    await page.getByLabel('User').fill(user);
    await page.getByLabel('Password').fill(password);
    await page.keyboard.press('Enter');
  };
  const refusal = (hasText) => page.locator('[data-gate] [role="alert"]', { hasText }).waitFor();
  const verdict = page.locator('[data-verdict]', { hasText: /^n\d leads term/ });

  await logIn('default', 'wrong');
  await refusal('password is wrong');
  await logIn('shop', 'secret');
  await refusal('neither STATUS nor INFO');
  assert.equal(await page.locator('.ring-server').count(), 0);

  await logIn('default', cluster.password);
  await verdict.waitFor();
  await page.getByText('Log out').click();
  assert.equal(await page.locator('.ring-server').count(), 0);
  await cluster.send(1, 'MSET secret 1 shop:1 2');
  await logIn('viewer', 'pässword');
  await verdict.waitFor();
  await page.getByText('Keys are shown only if you may run SCAN and GET.').waitFor();
  await cluster.send(1, 'ACL SETUSER viewer +scan +get ~shop:*');
  await page.getByRole('rowheader', { name: 'shop:1' }).waitFor();
  await page.getByText('Only the keys that you may read.').waitFor();
  assert.doesNotMatch(await page.content(), /secret/);
  assert.deepEqual(errors, []);

  await cluster.send(1, 'ACL DELUSER viewer');
  await refusal('does not exist');
  assert.equal(await page.locator('.ring-server:visible').count(), 0);

  await t.test('nothing of a user whose password has changed is left for the next', async () => {
    await cluster.send(1, 'ACL SETUSER boss on >first ~* +@all');
    await cluster.send(1, 'ACL SETUSER intern on >second +status');
    await cluster.send(1, 'SET salary 98765');
    await logIn('boss', 'first');
    await verdict.waitFor();
    const input = page.getByRole('textbox', { name: 'Command' });
    await input.fill('GET salary');
    await input.press('Enter');
    await page.locator('.console-replies', { hasText: '98765' }).waitFor();
    await page.getByRole('row', { name: 'salary 98765 98765 98765' }).waitFor();
    const dead = (await cluster.leader()) === 3 ? 2 : 3;
    cluster.kill(dead);
    await server(page, dead, 'unreachable').waitFor();
    await cluster.send(1, 'ACL SETUSER boss resetpass >third');
    await refusal('password is wrong');
    assert.doesNotMatch(await page.content(), /salary|boss/);
    assert.equal(await page.getByLabel('User').inputValue(), 'default');

    await logIn('intern', 'second');
    await verdict.waitFor();
    await page.getByText('Keys are shown only if you may run SCAN and GET.').waitFor();
    await input.press('ArrowUp');
    assert.equal(await input.inputValue(), '');
    assert.doesNotMatch(await page.content(), /salary|boss/);
  });
});

test('under --secure, the page keeps its login when it switches to another server', async (t) => {
  const cluster = await startCluster({ secure: true });
  t.after(() => cluster.stop());
  const home = await cluster.leader();
  const { page, close } = await openPage(cluster.url(home));
  t.after(close);
  await page.emulateMedia({ reducedMotion: 'reduce' });
  await page.getByLabel('Password').fill(cluster.password);
  await page.keyboard.press('Enter');
  await agreedLeader(cluster, page, 3);
  cluster.kill(home);
  await agreedLeader(cluster, page, 2);
  await page.getByText(`since n${home} is not available`).waitFor();
});
