// One server's log: its snapshot and entries, its own marks below them, and the leader's above.

import { html, setAttributes, setText } from '../../shared/dom.js';
import { formatBytes, formatCount } from '../../shared/format.js';
import { onActivate, reconcile, setVariables } from '../elements.js';
import { termColor } from '../terms.js';
import { isInternal } from './folds.js';
import { cellAt, columnOf } from './window.js';

/** @import {EntrySummary, Follower, ServerState, ServerView} from '../../shared/types.js' */
/** @import {Status} from '../roles.js' */
/** @import {Cell, LogWindow} from './window.js' */

const MARKS = /** @type {const} */ (['applied', 'commit', 'durable']);
const NOTE_CHARACTER_REM = 0.53;

/**
 * @param {number} id
 * @param {(index: number) => void} reveal Scrolls to an entry.
 */
export function createRow(id, reveal) {
  const word = html('span');
  const name = html('div', { class: 'log-name', role: 'rowheader', tabindex: -1 },
    html('b', {}, `n${id}`), word);
  const [cells, marks, progress] = [createCells(), createMarks(), createProgress()];
  const before = html('div', { class: 'log-before', role: 'gridcell', tabindex: -1 });
  const note = html('div', { class: 'log-note', role: 'gridcell', tabindex: -1 });
  onActivate(note, () => note.dataset.target && reveal(Number(note.dataset.target)));
  const track = html('div', { class: 'log-track' },
    before, cells.element, progress.match, progress.next, note, marks.element);
  const element = html('div', { class: 'log-row', role: 'row', 'data-log': id },
    name, track, progress.numbers);

  /**
   * @param {ServerView} server
   * @param {Status} status
   * @param {LogWindow} window
   * @param {ServerState | null} leader
   * @param {number | null} conflict The first index that conflicts with the leader's log.
   * @param {number} cell_rem
   */
  function update({ state, condition }, status, window, leader, conflict, cell_rem) {
    const follower = leader?.followers.find((it) => it.id === id) ?? null;
    const summary = summarize(`n${id}, ${status}`, condition === 'up', state, follower);
    setAttributes(element, {
      'data-status': status,
      'data-last-known': condition !== 'up',
      'data-last-index': state?.last_index,
      'data-commit-index': state?.commit_index,
    });
    setVariables(element, { term: termColor(state?.term ?? 0) });
    setAttributes(name, { 'data-tip': summary, 'aria-label': summary });
    setText(word, status);
    drawBefore(before, state, window);
    const free = drawNote(note, state, follower, window, conflict, cell_rem);
    cells.update(state, window, free, conflict);
    marks.update(state, window);
    progress.update(follower, window);
  }

  return { element, update };
}

function createCells() {
  const element = html('div');
  /** @type {Map<number, {element: HTMLElement}>} */
  const views = new Map();
  const create = () => ({
    element: html('div', { class: 'log-cell', role: 'gridcell', tabindex: -1 }),
  });

  /**
   * @param {ServerState | null} state
   * @param {LogWindow} window
   * @param {number} free The columns that the row's note does not cover.
   * @param {number | null} conflict
   */
  function update(state, window, free, conflict) {
    const columns = Array.from({ length: window.columns }, (_, i) => i + 1);
    const shown = state?.entries.filter((entry) => entry.index > window.start) ?? [];
    reconcile(element, views, columns, create).forEach(({ element: box }, i) => {
      const cell = state && cellAt(window, state, i + 1);
      const entry = cell
        && shown.find((it) => (it.first ?? it.index) <= cell.first && cell.last <= it.index);
      const count = entry ? cell.last - cell.first + 1 : 0;
      const times = count > 1 ? ` ×${formatCount(count)}` : '';
      const isOffending = entry && entry.is_offending;
      const contents = entry ? `${entry.text}${times}${remarkOn(entry)}` : '';
      const isConflict = cell !== null && conflict !== null && cell.last >= conflict;
      const text = cell && describeCell(cell, state, contents, isConflict);
      setAttributes(box, {
        hidden: !cell || (i >= free && !isOffending),
        'data-index': cell?.last,
        'data-stage': cell?.stage,
        'data-kind': entry && entry.kind,
        'data-internal': entry && !isOffending && isInternal(entry),
        'data-offending': isOffending,
        'data-conflict': isConflict,
        'data-text': (entry && shortText(entry) + times) || null,
        'data-folded': count > 1,
        'data-tip': text,
        'aria-label': text,
      });
      setVariables(box, { column: i + 1, term: termColor(cell?.term ?? 0) });
      setText(box, cell ? String(cell.term ?? '?') : '');
    });
  }

  return { element, update };
}

/** Marks that share a column stand side by side. */
function createMarks() {
  const marks = MARKS.map((name) => html('b', { class: 'log-mark', 'data-name': name },
    name[0].toUpperCase()));
  const element = html('div', { 'aria-hidden': 'true' }, ...marks);

  /**
   * @param {ServerState | null} state
   * @param {LogWindow} window
   */
  function update(state, window) {
    element.hidden = !state || state.last_index === 0;
    if (!state) return;
    const indexes = MARKS.map((name) => state[`${name}_index`]);
    const columns = indexes.map((index) => columnOf(window, index));
    marks.forEach((mark, i) => {
      const sharing = columns.flatMap((column, j) => (column === columns[i] ? [j] : []));
      const shift = sharing.indexOf(i) - (sharing.length - 1) / 2;
      setVariables(mark, { column: columns[i], shift });
      setAttributes(mark, {
        hidden: columns[i] > window.columns,
        'data-tip': `${MARKS[i]} index ${formatCount(indexes[i])}`,
      });
    });
  }

  return { element, update };
}

/** What the leader believes about this log. */
function createProgress() {
  const [match, next] = ['log-match', 'log-next'].map((it) => html('i', { class: it }));
  const values = [html('b'), html('b')];
  const numbers = html('div', { class: 'log-numbers', 'aria-hidden': 'true' },
    html('span', {}, 'match'), values[0], html('span', {}, 'next'), values[1]);

  /**
   * @param {Follower | null} follower
   * @param {LogWindow} window
   */
  function update(follower, window) {
    for (const part of [match, next, numbers]) part.hidden = !follower;
    if (!follower) return;
    [follower.match_index, follower.next_index].forEach((index, i) => {
      const [mark, column] = [[match, next][i], columnOf(window, index)];
      const tip = `${['match_index', 'next_index'][i]} ${formatCount(index)}`;
      setVariables(mark, { column: Math.min(column, window.columns) });
      setAttributes(mark, { 'data-index': index, 'data-tip': tip });
      setText(values[i], formatCount(index));
    });
    match.hidden = follower.match_index === 0;
    next.hidden = columnOf(window, follower.next_index) % (window.columns + 1) === 0;
  }

  return { match, next, numbers, update };
}

/**
 * The block to the left of the cells: a snapshot, or entries that precede the window.
 * @param {HTMLElement} block
 * @param {ServerState | null} state
 * @param {LogWindow} window
 * @returns {void}
 */
function drawBefore(block, state, window) {
  const snapshot = state?.snapshot;
  block.hidden = !state || (!snapshot && Math.min(window.start, state.last_index) === 0);
  if (!state || block.hidden) return;
  const index = formatCount(snapshot?.index ?? Math.min(window.start, state.last_index));
  const tip = snapshot
    ? `Snapshot of the entries up to index ${index}, term ${snapshot.term}`
    : `Entries up to index ${index}`;
  const compacted = Math.max(0, columnOf(window, state.first_index) - 1);
  setVariables(block, { column: compacted, term: termColor(snapshot?.term ?? 0) });
  setAttributes(block, {
    'data-snapshot': snapshot?.index,
    'data-gap': Boolean(snapshot && snapshot.index < Math.min(window.start, state.last_index)),
    'data-tip': tip,
    'aria-label': tip,
  });
  setText(block, snapshot ? `snapshot\nto ${index}` : '…');
}

/**
 * Says in words what the cells cannot show.
 * @param {HTMLElement} note
 * @param {ServerState | null} state
 * @param {Follower | null} follower
 * @param {LogWindow} window
 * @param {number | null} conflict
 * @param {number} cell_rem
 * @returns {number} The columns that it leaves free.
 */
function drawNote(note, state, follower, window, conflict, cell_rem) {
  // The leader still counts a transfer that has ended, until it receives the reply.
  const transfer = state ? state.receiving : follower?.sending;
  const percent = transfer
    && Math.floor((100 * transfer.stored_bytes) / Math.max(transfer.total_bytes, 1));
  const last = state?.last_index ?? 0;
  const end = columnOf(window, last);
  const [isBefore, isAfter] = [state && end === 0 && window.start > 0, end > window.columns];
  const isAtEnd = end > window.columns / 2;
  const parts = [
    !state && 'log unknown',
    state && last === 0 && window.start === 0 && 'empty log',
    isBefore && window.head > last && `${formatCount(window.head - last)} behind`,
    isAfter && `…${formatCount(last)}`,
    transfer && `receiving a snapshot: ${percent} % of ${formatBytes(transfer.total_bytes)}`,
  ].filter(Boolean);
  const freeColumns = () => window.columns - (isAtEnd && parts.length > 0
    ? Math.ceil((1 + NOTE_CHARACTER_REM * parts.join(' · ').length) / cell_rem) : 0);
  const hidesConflict = conflict !== null
    && (isBefore || columnOf(window, conflict) > freeColumns());
  if (hidesConflict) parts.unshift(`conflict at ${formatCount(conflict)}`);
  const target = hidesConflict ? conflict : (isBefore || isAfter) && last;
  setAttributes(note, {
    hidden: parts.length === 0,
    'data-transfer': Boolean(transfer),
    'data-at-end': isAtEnd,
    'data-conflict': hidesConflict,
    'data-target': target || null,
    'data-tip': target ? `Click to see index ${formatCount(target)}` : null,
  });
  setVariables(note, { column: end, done: `${percent ?? 0}%` });
  setText(note, parts.join(' · '));
  return freeColumns();
}

/**
 * @param {EntrySummary} entry
 * @returns {string}
 */
export function shortText({ kind, text }) {
  if (kind === 'membership') return 'config';
  if (kind === 'set-up') return kind;
  if (kind === 'time') return text === 'clock' ? text : 'time';
  if (text.startsWith('(a command of')) return 'large';
  // The server describes the entries that it writes for itself in parentheses.
  return text.startsWith('(') ? 'internal' : text.replace(/ \(user revision \d+\)$/, '');
}

/**
 * @param {EntrySummary} entry
 * @returns {string} The last line of its tooltip.
 */
function remarkOn({ kind, is_offending }) {
  if (is_offending) return '\nThe offending entry';
  return kind === 'time' ? '\nThe leader logs the time, so that all servers agree on expiry.' : '';
}

/**
 * @param {Cell} cell
 * @param {ServerState} state
 * @param {string} contents
 * @param {boolean} isConflict
 * @returns {string}
 */
function describeCell({ first, last, term, stage }, state, contents, isConflict) {
  const place = first === last
    ? `Index ${formatCount(last)}`
    : `Indexes ${formatCount(first)} to ${formatCount(last)}`;
  const facts = [place, `term ${term ?? 'unknown'}`, stage];
  if (isConflict) facts.push('conflicts with the leader’s log');
  if (last <= state.applied_index) facts.push('applied');
  if (stage === 'committed' && last > state.durable_index) facts.push('not yet durable here');
  return `${facts.join(', ')}\n${contents}`.trim();
}

/**
 * @param {string} heading
 * @param {boolean} isCurrent
 * @param {ServerState | null} state
 * @param {Follower | null} follower
 * @returns {string}
 */
function summarize(heading, isCurrent, state, follower) {
  const own = state && /** @type {const} */ ([...MARKS, 'last'])
    .map((name) => `${name} ${formatCount(state[`${name}_index`])}`).join(', ');
  return [
    heading,
    own && (isCurrent ? own : `Last known: ${own}`),
    follower && `At the leader: match_index ${formatCount(follower.match_index)}, `
      + `next_index ${formatCount(follower.next_index)}`,
  ].filter(Boolean).join('\n');
}
