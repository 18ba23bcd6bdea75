// How the picture folds runs of time entries. These tests need no browser.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withSetUpFolded } from '../../../src/dashboard/web/picture/logs/folds.js';
import { cellAt, chooseWindow, columnOf } from '../../../src/dashboard/web/picture/logs/window.js';

/** A follower whose log is committed up to `last`. */
function server(id, last, fields, condition = 'up') {
  const state = {
    id, role: 'follower', first_index: 1, last_index: last, durable_index: last, commit_index: last,
    terms: [{ term: 2, first: 1, last }], ...fields,
  };
  return { id, condition, state };
}

const command = (index) => ({ index, kind: 'command', text: 'SET a 1' });
const clocks = (first, index) => ({ first, index, kind: 'time', text: 'clock' });

/** The indexes in each column of each row. */
function foldedRows(servers, columns) {
  const window = chooseWindow(servers, columns, null, 0);
  return servers.map(({ state }) => Array.from({ length: columns }, (_, i) => {
    const cell = cellAt(window, state, i + 1);
    if (!cell) return [];
    assert.deepEqual([columnOf(window, cell.first), columnOf(window, cell.last)], [i + 1, i + 1]);
    return cell.first === cell.last ? cell.last : `${cell.first}-${cell.last}`;
  }).flat().join(' '));
}

test('a run of time entries takes one column, although the rows are sampled separately', () => {
  const servers = [900, 899].map((last, i) =>
    server(i + 1, last, { entries: [clocks(2, 49), command(50), clocks(51, last)] }));
  assert.deepEqual(foldedRows(servers, 10), ['1 2-49 50 51-900', '1 2-49 50 51-899']);
  assert.deepEqual(foldedRows(servers, 3), ['50 51-900', '50 51-899']);
});

test('a fold hides neither a lag nor the write of a deposed leader', () => {
  const terms = [{ term: 2, first: 1, last: 9 }, { term: 3, first: 10, last: 90 }];
  const noop = { index: 10, kind: 'no-op', text: 'no-op' };
  assert.deepEqual(foldedRows([
    server(1, 90, { terms, entries: [clocks(2, 9), noop, clocks(11, 90)] }),
    server(2, 20, { commit_index: 9, entries: [clocks(2, 14), command(15), clocks(16, 20)] }),
    server(3, 5, { entries: [clocks(2, 5)] }, 'crashed'),
  ], 12), ['1 2-5 6-9 10 11-14 15 16-20 21-90', '1 2-5 6-9 10 11-14 15 16-20', '1 2-5']);
});

test('the set-up of a new cluster takes one column, between the no-op and the first SET', () => {
  const internal = (index) => ({ index, kind: 'command', text: '(cluster version 8)' });
  const noop = { index: 1, kind: 'no-op', text: 'no-op' };
  const entries = [noop, internal(2), clocks(3, 4), internal(5), command(6), internal(7)];
  const { state, ...rest } = server(1, 7, { entries });
  assert.deepEqual(foldedRows([{ ...rest, state: withSetUpFolded(state) }], 10), ['1 2-5 6 7']);
});
