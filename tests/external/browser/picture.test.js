// The picture by itself: its layout logic in Node, and the board in a browser with given frames.
import assert from 'node:assert/strict';
import { fileURLToPath } from 'node:url';
import { after, before, describe, test } from 'node:test';
import {
  layOutRing, markerPoint, OUTER_RADIUS,
} from '../../../src/dashboard/web/picture/cluster/ring.js';
import * as traffic from '../../../src/dashboard/web/picture/cluster/traffic.js';
import { rowsOf } from '../../../src/dashboard/web/picture/keys.js';
import { cellAt, chooseWindow, columnOf } from '../../../src/dashboard/web/picture/logs/window.js';
import { currentLeader, detailOf, statusOf } from '../../../src/dashboard/web/picture/roles.js';
import { LINES_MAX, linesOf } from '../../../src/dashboard/web/picture/timeline/lines.js';
import { formatBytes, formatDuration } from '../../../src/dashboard/web/shared/format.js';
import { overlappingLabels } from './labels.js';
import { openPage } from './support.js';

const MAIN = { topic: 'main', server: null };

/** A follower of n1 in term 2, whose log is committed up to `last`. */
function server(id, last, fields = {}, condition = 'up') {
  const state = {
    id, role: 'follower', term: 2, voted_for: 1, leader: 1, voters: [1, 2, 3], learner: null,
    timer: null, snapshot: null, receiving: null, first_index: 1, last_index: last,
    durable_index: last, commit_index: last, applied_index: last,
    terms: [{ term: 2, first: 1, last }], entries: [], followers: [], ...fields,
  };
  return { id, condition, state, age_ms: 12_400, notes: [] };
}

function event(key, topic, tag, text = 'Something happens.', at = 1) {
  return { key: String(key), time: '0', server: at, topic, tag, text, section: '§5' };
}

function message(key, kind, from, to, progress) {
  const summary = { kind, term: 2, entries: 0, is_refusal: false, text: '' };
  return { ...summary, key: String(key), from, to, progress, is_lost: false };
}

const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));

test('only a leader that is up and has no successor is shown as the leader', () => {
  const old = server(1, 5, { role: 'leader' });
  const successor = server(2, 5, { role: 'leader', term: 3, leader: 2 });
  assert.equal(statusOf(old, [old, successor]), 'old leader');
  assert.equal(currentLeader([old, successor]).id, 2);
  assert.equal(currentLeader([old, { ...successor, condition: 'crashed' }]), null);
  const electing = [2, 3].map((id) => server(id, 5, { term: 3, leader: null }));
  assert.equal(currentLeader([old, electing[0]]).id, 1);
  assert.equal(statusOf(old, [old, ...electing]), 'old leader');
  for (const condition of ['paused', 'crashed', 'starting', 'stale', 'unreachable']) {
    const down = { ...old, condition };
    assert.equal(statusOf(down, [down]), condition);
    assert.equal(currentLeader([down]), null);
  }
  assert.equal(detailOf({ ...old, condition: 'stale' }, []), 'was leader 12 s ago');
});

test('the leader decides who is a learner, and votes count only in their term', () => {
  const servers = [server(1, 5, { role: 'leader', learner: 1002 }), server(1002, 0), server(4, 0)];
  const statuses = servers.map((it) => statusOf(it, servers));
  assert.deepEqual(statuses, ['leader', 'learner', 'non-member']);
  const withReplica = [server(1, 5, { role: 'leader', followers: [{ id: 4 }] }), server(4, 5)];
  assert.equal(statusOf(withReplica[1], withReplica), 'learner');
  assert.equal(detailOf(withReplica[1], withReplica), 'read replica');
  const absent = (id) => detailOf({ id, condition: 'unreachable', state: null }, servers);
  assert.deepEqual([3, 1003].map(absent), ['state unknown', 'not a voter']);
  const voters = [server(1, 5, { role: 'candidate' }), server(2, 5), server(3, 5, { term: 1 })];
  assert.equal(detailOf(voters[0], voters), 'awaits the replies');
  assert.match(detailOf(voters[0], [voters[0], voters[2]]), /1 of 3 votes/);
});

test('servers neither overlap nor leave the picture', () => {
  for (const [width_rem, height_rem] of [[37, 32], [25, 20], [60, 15]]) {
    for (let count = 0; count <= 12; count += 1) {
      const { width, height, points } = layOutRing(count, width_rem, height_rem);
      assert.ok(width > 0 && height > 0);
      points.forEach(({ x, y }, i) => {
        assert.ok(Math.abs(x) + OUTER_RADIUS < width / 2);
        assert.ok(Math.abs(y) + OUTER_RADIUS < height / 2);
        const distances = points.slice(0, i).map((other) => Math.hypot(x - other.x, y - other.y));
        assert.ok(Math.min(...distances) > 2 * OUTER_RADIUS, `${count} servers`);
      });
    }
  }
});

test('the marker of a link does not lie on a server that the link passes', () => {
  const { points } = layOutRing(9, 28, 36);
  points.forEach((from, i) => points.slice(0, i).forEach((to) => {
    const { x, y } = markerPoint(from, to, points);
    assert.ok(points.every((it) => Math.hypot(x - it.x, y - it.y) > OUTER_RADIUS));
  }));
});

test('a flood of heartbeats is capped and does not hide a vote', () => {
  const flood = times(900, (i) => message(i, 'Heartbeat', i % 9, Math.floor(i / 9) % 9, i / 900));
  const vote = message('vote', 'RequestVote', 1, 2, 0);
  const chosen = traffic.chooseMessages([...flood, vote], new Set(['899']));
  assert.equal(chosen.length, traffic.MESSAGES_DRAWN_MAX);
  assert.deepEqual(chosen.slice(0, 2).map((it) => it.key), ['vote', '899']);
  assert.equal(traffic.lookOf({ kind: 'constructor', is_refusal: false }).label, 'constructor');
});

test('the window keeps the newest entry and the next in view, and moves seldom', () => {
  let [window, moves] = [null, 0];
  for (let last = 0; last <= 300; last += 1) {
    const next = chooseWindow([server(1, last)], 16, window, 0);
    assert.ok(columnOf(next, last + 1) <= 16 && (last === 0 || columnOf(next, last) >= 1));
    if (last < 16) assert.equal(next.start, 0);
    if (window && next.start !== window.start) moves += 1;
    window = next;
  }
  assert.ok(moves <= 100, `${moves} moves`);
});

test('a server that is far behind, or down and far ahead, does not move the window', () => {
  const last = 5_000_000_000;
  const healthy = [server(1, last), server(2, last)];
  const expected = chooseWindow(healthy, 16, null, 0);
  for (const other of [server(3, 7), server(3, last + 999, {}, 'unreachable')]) {
    assert.deepEqual(chooseWindow([...healthy, other], 16, null, 0), expected);
  }
});

test('under load a column holds many entries, until the lag has stayed small', () => {
  const leader = server(1, 90_000, { commit_index: 89_100 });
  const loaded = [leader, server(2, 89_200), server(3, 89_100)];
  const window = chooseWindow(loaded, 16, null, 0);
  assert.equal(window.scale, 100);
  assert.ok(columnOf(window, 89_100) >= 1 && columnOf(window, 90_000) <= 16);
  const idle = [server(1, 90_000), server(2, 90_000)];
  assert.equal(chooseWindow(idle, 16, window, 500).scale, 100);
  assert.equal(chooseWindow(idle, 16, window, 5000).scale, 1);
});

test('a cell is committed only if all its entries are', () => {
  const { state } = server(1, 35, { first_index: 14, commit_index: 25, durable_index: 31 });
  const cells = times(5, (i) => cellAt({ start: 0, folds: [], scale: 10 }, state, i + 1));
  assert.deepEqual(cells.map((it) => it && [it.first, it.last, it.stage]),
    [null, [14, 20, 'committed'], [21, 30, 'uncommitted'], [31, 35, 'not durable'], null]);
});

test('copies differ only where the servers say so', () => {
  const store = (is_complete, ...pairs) =>
    ({ is_complete, keys: pairs.map(([key, value]) => ({ key, kind: 'string', value })) });
  const rows = (...stores) => rowsOf(stores)
    .map(({ key, cells, differs }) => [key, ...cells.map((it) => it.value ?? it), differs]);
  assert.deepEqual(rows(store(true, ['b', '1']), store(false, ['a', '1']), null),
    [['a', 'absent', '1', 'unknown', true], ['b', '1', 'unknown', 'unknown', false]]);
  assert.deepEqual(rows(store(false, ['a', '1'], ['b', '1']), store(false, ['b', '1'])),
    [['a', '1', 'absent', true], ['b', '1', '1', false]]);
});

test('commits do not drown an election', () => {
  const commits = (from) => times(1000,
    (i) => event(from + i, 'commit', i % 2 ? 'AE5' : 'L4', 'Commits.', 1 + (i % 2)));
  const events = [...commits(0), event('won', 'election', 'C2'), ...commits(1000)];
  const summary = (...args) => linesOf(events, ...args).lines.map((it) => [it.event.key, it.count]);
  assert.deepEqual(summary(MAIN), [['998', 500], ['won', 1], ['1998', 500]]);
  assert.deepEqual(summary({ topic: 'election', server: null }), [['won', 1]]);
  assert.deepEqual(summary({ topic: 'main', server: 2 }), [['1999', 1000]]);
  assert.deepEqual(summary(MAIN, '2').slice(0, 2), [['2', 2], ['998', 498]]);
});

test('a repeated refusal takes one line', () => {
  const events = times(3, (i) => event(i, 'election', 'RV2', 'n1 refuses n2 its vote.'));
  assert.deepEqual(linesOf(events, MAIN).lines.map((it) => it.count), [3]);
});

test('a long timeline is cut around its current event', () => {
  const events = times(5000, (i) => event(i, 'election', 'RV2'));
  const { lines, earlier, later } = linesOf(events, MAIN, '2500');
  assert.deepEqual([lines.length, earlier + later], [LINES_MAX, 5000 - LINES_MAX]);
  const at = lines.findIndex((line) => line.event.key === '2500');
  assert.deepEqual(lines.slice(at - 1, at + 2).map((it) => it.when), ['past', 'current', 'future']);
  assert.equal(linesOf(events, MAIN).lines.at(-1).event.key, '4999');
});

test('rounding carries into the next unit', () => {
  assert.deepEqual([0, 1536, 1024 ** 2 - 1].map(formatBytes), ['0 B', '1.5 KiB', '1 MiB']);
  assert.deepEqual([0.25, 999.7, 59_900, 185_000].map(formatDuration),
    ['250 µs', '1 s', '1 min', '3 min 5 s']);
});

describe('the board in a browser', () => {
  const STYLES = ['base', 'picture', 'picture-cluster', 'picture-logs'];
  const PAGE = `<!doctype html><meta charset="utf-8"><link rel="icon" href="icon.svg">
    ${STYLES.map((name) => `<link rel="stylesheet" href="styles/${name}.css">`).join('')}
    <main style="height: 38rem"></main>`;
  let page, errors, close;
  const call = (method, ...args) =>
    page.evaluate(([method, args]) => window.board[method](...args), [method, args]);
  const render = (servers, links = []) => call('render', { servers, links, messages: [] });

  before(async () => {
    ({ page, errors, close } = await openPage('about:blank'));
    await page.route('**/*', (route) => {
      const { pathname } = new URL(route.request().url());
      const path = fileURLToPath(new URL(`../../../src/dashboard/web${pathname}`, import.meta.url));
      return route.fulfill(pathname === '/' ? { contentType: 'text/html', body: PAGE } : { path });
    });
    await page.goto('http://localhost/');
    await page.evaluate(async () => {
      const { createBoard } = await import('./picture/board.js');
      const onLink = (a, b) => window.clicked.push([a, b]);
      window.clicked = [];
      window.board = createBoard(document.querySelector('main'), { onLink });
    });
  });
  after(async () => {
    await close();
    assert.deepEqual(errors, []);
  });

  test('a link is a button only when enabled, and keeps its focus when it is cut', async () => {
    const servers = times(4, (i) => server(i + 1, 3));
    await render(servers);
    assert.equal(await page.getByRole('button', { name: 'link' }).count(), 0);
    await call('setLinksEnabled', true);
    await page.getByRole('button', { name: 'Cut the link between n1 and n3' }).click();
    await render(servers, [{ from: 3, to: 1, is_cut: true, note: '' }]);
    await page.keyboard.press('Enter');
    assert.deepEqual(await page.evaluate(() => window.clicked), [[1, 3], [1, 3]]);
    assert.match(await page.locator(':focus').textContent(), /n3 → n1 cut/);
  });

  test('the labels of one-way cuts do not overlap', async () => {
    const cuts = times(7, (a) => times(a, (b) => ({ from: a + 1, to: b + 1, is_cut: true })))
      .flat();
    await render(times(7, (i) => server(i + 1, 3)), cuts);
    const boxes = await page.locator('.ring-link text:not(:empty)')
      .evaluateAll((all) => all.map((it) => it.getBoundingClientRect().toJSON()));
    assert.ok(boxes.length > 1);
    const overlap = (a, b) =>
      a.left < b.right && b.left < a.right && a.top < b.bottom && b.top < a.bottom;
    assert.ok(boxes.every((a, i) => !boxes.slice(0, i).some((b) => overlap(a, b))));
  });

  test('messages cover no label and no server, wherever they are on their links', async () => {
    for (const count of [3, 5, 7]) {
      const servers = times(count, (i) => ({ ...server(i + 1, 3), notes: ['disk +200 ms'] }));
      const links = [{ from: 1, to: 2, is_cut: true, note: '' }];
      for (const progress of [0, 0.15, 0.5, 0.85, 1]) {
        const messages = times(count - 1, (i) => [
          message(`to ${i}`, 'PreVote', 1, i + 2, progress),
          message(`from ${i}`, 'RequestVoteReply', i + 2, 1, 1 - progress),
        ]).flat();
        await call('render', { servers, links, messages });
        assert.deepEqual(await page.locator('.board').evaluate(overlappingLabels), []);
        const labelled = await page.locator('[data-message]:not([data-crowded])').count();
        assert.ok(labelled >= count - 1, `${labelled} labels among ${count} servers`);
      }
    }
  });

  test('a leader that is cut off is not said to lead', async () => {
    const servers = [server(1, 3, { role: 'leader' }), server(2, 3), server(3, 3)];
    const summary = async (...ids) => {
      await render(servers, ids.map((to) => ({ from: 1, to, is_cut: true, note: '' })));
      return page.locator('.ring-summary').textContent();
    };
    assert.equal(await summary(2), 'n1 leads term 2');
    assert.equal(await summary(2, 3), 'n1 cannot reach a majority');
  });

  test('the card explains a follower that seems to be ahead of its leader', async () => {
    const remark = async (follower) => {
      await render([server(1, 3, { role: 'leader' }), follower]);
      return page.locator('.log-remark').textContent();
    };
    assert.match(await remark(server(2, 4)), /sampled separately/);
    const old = { commit_index: 0, terms: [{ term: 1, first: 1, last: 4 }] };
    assert.doesNotMatch(await remark(server(2, 4, old)), /sampled/);
  });

  test('a snapshot adjoins the first column only if no entry lies between them', async () => {
    const snapshot = (index) => ({ snapshot: { index, term: 2 }, first_index: index + 1 });
    await render([server(1, 900, snapshot(100)), server(2, 900, snapshot(899))]);
    const gaps = await page.locator('[data-snapshot]')
      .evaluateAll((all) => all.map((it) => it.hasAttribute('data-gap')));
    assert.deepEqual(gaps, [true, false]);
  });

  test('the keyboard reaches the contents of an entry, which stay text', async () => {
    const entries = [{ index: 20_000, kind: 'command', text: 'SET <img src=x> 1' }];
    await render([server(1, 20_000, { entries }), server(2, 20_000), server(3, 7655)]);
    await page.locator('[data-log="2"] [data-index="19999"]').focus();
    await page.keyboard.press('ArrowUp');
    await page.keyboard.press('ArrowRight');
    assert.match(await page.getByRole('tooltip').textContent(), /20,000.*\nSET <img src=x> 1$/);
    assert.match(await page.locator('[data-log="3"]').innerText(), /12,345 behind/);
  });

  test('the timeline follows new events until the user scrolls away', async () => {
    const show = (count) => call('showEvents', times(count, (i) => event(i, 'election', 'RV2')));
    const scroller = page.getByRole('group', { name: 'Events' });
    const isAtEnd = () =>
      scroller.evaluate((it) => it.scrollTop + it.clientHeight > it.scrollHeight - 2);
    await show(50);
    assert.ok(await isAtEnd());
    await scroller.evaluate((it) => it.scrollBy(0, -200));
    await show(60);
    assert.ok(!(await isAtEnd()));
    await page.getByRole('button', { name: 'Newest' }).click();
    await show(70);
    assert.ok(await isAtEnd());
  });

  test('every colour of text has a contrast of 4.5 to 1 in both themes', async () => {
    const terms = times(9, (i) => `term-${i}`);
    const texts = ['text', 'muted', 'accent', 'ok', 'warn', 'danger', ...terms];
    const surfaces = ['bg', 'surface', 'surface-raised', 'on-term'];
    for (const theme of ['light', 'dark']) {
      const colors = await page.evaluate(([theme, names]) => names.map((name) => {
        document.documentElement.dataset.theme = theme;
        document.body.style.color = `var(--${name})`;
        return [name, getComputedStyle(document.body).color];
      }), [theme, [...texts, ...surfaces]]);
      const light = Object.fromEntries(colors.map(([name, color]) => [name, luminance(color)]));
      for (const [text, surface] of texts.flatMap((it) => surfaces.map((on) => [it, on]))) {
        const ratio = (light[text] + 0.05) / (light[surface] + 0.05);
        assert.ok(Math.max(ratio, 1 / ratio) >= 4.5, `${text} on ${surface}, ${theme}`);
      }
    }
  });
});

/** Relative luminance, as WCAG defines it. */
function luminance(color) {
  const [r, g, b] = color.match(/\d+/g).map((it) => it / 255)
    .map((it) => (it <= 0.04045 ? it / 12.92 : ((it + 0.055) / 1.055) ** 2.4));
  return 0.2126 * r + 0.7152 * g + 0.0722 * b;
}
