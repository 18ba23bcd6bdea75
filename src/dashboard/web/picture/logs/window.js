// Chooses the part of the logs that is shown: the newest entries, in columns shared by all rows.
//
// Under load, the servers differ by more entries than there are columns. A column then stands for
// 5, 10 or more entries, so that the lag is visible as a distance.

import { currentLeader } from '../roles.js';
import { findFolds, lastIndexAt, positionOf } from './folds.js';

/** @import {ServerState, ServerView} from '../../shared/types.js' */
/** @import {Fold} from './folds.js' */

/** Columns left empty when the window moves, so that it does not move at every write. */
const SPARE_COLUMNS = 3;
/** How long a scale outlasts the lag that called for it. */
const SCALE_HOLD_MS = 2000;

/**
 * @typedef {object} LogWindow
 * @property {number} start The index before the first column. It is a multiple of `scale`.
 * @property {number} scale Entries per column.
 * @property {Fold[]} folds Each takes one column. There are none unless `scale` is 1.
 * @property {number} columns
 * @property {number} head The last index of the longest log that the window follows.
 * @property {number} scaled_at_ms When this scale was last needed.
 */

/**
 * @param {ServerView[]} servers
 * @param {number} columns
 * @param {LogWindow | null} previous
 * @param {number} now_ms
 * @returns {LogWindow}
 */
export function chooseWindow(servers, columns, previous, now_ms) {
  const known = servers.flatMap(({ state }) => state ?? []);
  const up = servers.flatMap(({ condition, state }) => (condition === 'up' && state) || []);
  const followed = up.length > 0 ? up : known;
  const front = Math.max(0, ...followed.map((state) => state.last_index));
  // A server that is down may hold a few entries that no other has.
  const ends = known.map((state) => state.last_index).filter((end) => end <= front + columns / 2);
  const head = Math.max(front, ...ends);

  // The median ignores a minority that is far behind. The leader's state may be the oldest sample.
  const commits = followed.map((state) => state.commit_index).sort((a, b) => b - a);
  const median = commits[Math.floor((commits.length - 1) / 2)] ?? 0;
  const back = Math.min(median, currentLeader(servers)?.commit_index ?? median);
  const runs = findFolds(known);
  const needed = scaleFor(positionOf(runs, front) - positionOf(runs, back), columns);
  const isHeld = previous !== null && needed < previous.scale && head >= previous.head
    && now_ms - previous.scaled_at_ms < SCALE_HOLD_MS;
  const [scale, scaled_at_ms] = isHeld ? [previous.scale, previous.scaled_at_ms] : [needed, now_ms];

  const folds = scale === 1 ? runs : [];
  const headColumn = Math.ceil(positionOf(folds, head) / scale);
  const spare = Math.min(SPARE_COLUMNS, Math.floor(columns / 4)) || 1;
  let start = headColumn < columns ? 0 : (headColumn + spare - columns) * scale;
  if (start > 0 && scale === 1 && previous?.scale === 1) {
    const kept = positionOf(folds, previous.start);
    const empty = kept + columns - headColumn;
    if (empty >= 1 && empty <= columns / 2) start = kept;
  }
  return { start: lastIndexAt(folds, start), scale, folds, columns, head, scaled_at_ms };
}

/**
 * A window of single entries that starts after `index`, or as near to it as the logs reach.
 * @param {LogWindow} window
 * @param {ServerState[]} states
 * @param {number} index
 * @returns {LogWindow}
 */
export function startingAfter(window, states, index) {
  const folds = findFolds(states);
  const first = Math.min(...states.map((state) => positionOf(folds, state.first_index - 1)));
  const last = Math.max(0, ...states.map((state) => positionOf(folds, state.last_index)));
  const position = Math.min(Math.max(positionOf(folds, index), first), last + 1 - window.columns);
  return { ...window, start: lastIndexAt(folds, Math.max(position, 0)), scale: 1, folds };
}

/**
 * A replay stands still, so it always shows single entries: the offending one, or else the place
 * where the logs of a majority end.
 * @param {ServerView[]} servers
 * @param {number} columns
 * @returns {LogWindow}
 */
export function chooseReplayWindow(servers, columns) {
  const window = chooseWindow(servers, columns, null, 0);
  const states = servers.flatMap(({ state }) => state ?? []);
  const offending = states.flatMap((state) => state.entries).find((entry) => entry.is_offending);
  const ends = states.map((state) => state.last_index).sort((a, b) => b - a);
  const index = offending?.index ?? ends[Math.floor(ends.length / 2)] ?? 0;
  const isShown = index > window.start && columnOf(window, index) <= columns;
  if (window.scale === 1 && (isShown || index === 0)) return window;
  return startingAfter(window, states, index - Math.floor(columns / 2));
}

/**
 * Single entries teach the most, so they are kept until the lag is twice the window.
 * @param {number} lag
 * @param {number} columns
 * @returns {number}
 */
function scaleFor(lag, columns) {
  if (lag <= 2 * columns) return 1;
  const needed = lag / Math.max(columns - SPARE_COLUMNS, 1);
  const power = 10 ** Math.ceil(Math.log10(needed));
  return [power / 5, power / 2].find((scale) => scale >= needed) ?? power;
}

/**
 * The column of an index, from 1. It is 0 before the window, and `columns + 1` after it.
 * @param {LogWindow} window
 * @param {number} index
 * @returns {number}
 */
export function columnOf({ start, scale, folds, columns }, index) {
  const distance = positionOf(folds, index) - positionOf(folds, start);
  return Math.max(0, Math.min(Math.ceil(distance / scale), columns + 1));
}

/**
 * @param {LogWindow} window
 * @param {number} column
 * @returns {number}
 */
export function lastIndexOf({ start, scale, folds }, column) {
  return lastIndexAt(folds, positionOf(folds, start) + column * scale);
}

/**
 * The entries of a log in one column, described by the last of them.
 * @typedef {object} Cell
 * @property {number} first
 * @property {number} last
 * @property {number | null} term A state lists only the latest terms of a log.
 * @property {'committed' | 'uncommitted' | 'not durable'} stage
 */

/**
 * @param {LogWindow} window
 * @param {ServerState} state
 * @param {number} column
 * @returns {Cell | null}
 */
export function cellAt(window, state, column) {
  const first = Math.max(lastIndexOf(window, column - 1) + 1, state.first_index);
  const last = Math.min(lastIndexOf(window, column), state.last_index);
  if (first > last) return null;
  const term = termAt(state, last);
  if (last <= state.commit_index) return { first, last, term, stage: 'committed' };
  return { first, last, term, stage: last <= state.durable_index ? 'uncommitted' : 'not durable' };
}

/**
 * @param {ServerState} state
 * @param {number} index
 * @returns {number | null}
 */
export function termAt({ terms }, index) {
  return terms.find(({ first, last }) => first <= index && index <= last)?.term ?? null;
}
