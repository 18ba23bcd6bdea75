// The card with the logs: a row for each server, aligned by index.

import { html, setAttributes, setText } from '../../shared/dom.js';
import { formatCount } from '../../shared/format.js';
import { onResize, reconcile, setVariables } from '../elements.js';
import { currentLeader, highestLeader, statusOf } from '../roles.js';
import { findConflict } from './conflicts.js';
import { isInternal } from './folds.js';
import { createRow, shortText } from './row.js';
import { createScrolling } from './scrolling.js';
import { chooseReplayWindow, chooseWindow, lastIndexOf } from './window.js';

/** @import {ServerState, ServerView} from '../../shared/types.js' */
/** @import {Conflict} from './conflicts.js' */
/** @import {LogWindow} from './window.js' */

const NAME_REM = 6.4;
const DIGIT_REM = 0.5;
/** Cells are this wide while the logs are short, or if a command needs it. */
const WIDE_CELL_REM = 3.4;
/** A longer command gets two lines beside its term, in a cell of this width. */
const TWO_LINE_CELL_REM = 4.6;
/** The characters of a command that fit into a narrow cell, and into a wide one. */
const CHARACTERS = { narrow: 4, wide: 7 };
/** In a row below this width, a lesson leaves out the roles, so that all of Figure 7 fits. */
const TIGHT_REM = { row: 27, name: 2, command: 3 };
/** A replay narrows its cells to get this many columns. Figure 7 and its next index take 13. */
const SQUEEZED = {
  terms: { columns: 13, cell_rem: 1.25 },
  commands: { columns: 8, cell_rem: 2.6 },
};

/** @param {boolean} isReplay The same frame must then look the same, whichever came before it. */
export function createLogs(isReplay) {
  const ruler = html('div', { class: 'log-ruler', 'aria-hidden': 'true' });
  const rows = html('div', { class: 'log-rows', role: 'grid', 'aria-label': 'Log entries' });
  const remark = html('span', { class: 'log-remark' });
  const scrolling = createScrolling(rows, draw);
  const element = html('section', { class: 'card board-logs', 'aria-label': 'Logs' },
    html('header', {}, html('h2', {}, 'Logs'), remark),
    scrolling.element, ruler, rows, createLegend());
  const keepTabStop = navigateByArrows(rows);

  /** @type {Map<number, ReturnType<typeof createRow>>} */
  const views = new Map();
  /** @type {ServerView[]} */
  let servers = [];
  /** The window before the user's scrolling. @type {LogWindow | null} */
  let usual = null;
  /** @type {Map<number, Conflict | null>} */
  let conflicts = new Map();
  /** @type {number | null} */
  let selected = null;
  let [width_rem, drawn] = [50, ''];

  function draw() {
    const isTight = isReplay && width_rem < TIGHT_REM.row;
    const { columns, ...widths } = measure(servers, width_rem, isTight, isReplay);
    const states = servers.flatMap(({ state }) => state ?? []);
    usual = isReplay
      ? chooseReplayWindow(servers, columns)
      : chooseWindow(servers, columns, usual, performance.now());
    const window = scrolling.apply(usual, states);
    const statuses = servers.map((server) => statusOf(server, servers));
    const signature = JSON.stringify(
      [width_rem, selected, window.start, window.scale, statuses, servers.map(fingerprint)]);
    if (signature === drawn) return;
    drawn = signature;

    const leader = highestLeader(servers);
    conflicts = new Map(states.map((state) => {
      const earlier = isReplay ? null : conflicts.get(state.id) ?? null;
      return [state.id, findConflict(state, currentLeader(servers), earlier)];
    }));
    const sizes = Object.entries(widths).map(([name, rem]) => [name, `${rem}rem`]);
    setVariables(element, { columns, ...Object.fromEntries(sizes) });
    setAttributes(element, {
      'data-tight': isTight,
      'data-numbers': widths.numbers > 0,
      'data-two-lines': longestCommand(servers) > CHARACTERS.wide,
    });
    const unit = window.scale > 1 ? `${formatCount(window.scale)} entries` : 'an entry';
    const isSkewed = !isReplay && (window.scale > 1 || seemsAhead(servers, leader));
    const plain = window.scale > 1 ? '' : ', and shows its term';
    setText(remark, `Each box is ${unit}${isSkewed ? '; the rows are sampled separately' : plain}`);
    drawRuler(ruler, window, widths.cell);
    const ids = servers.map((server) => server.id);
    reconcile(rows, views, ids, (id) => createRow(id, scrolling.reveal)).forEach((view, i) => {
      const conflict = conflicts.get(ids[i])?.index ?? null;
      view.update(servers[i], statuses[i], window, leader, conflict, widths.cell);
      setAttributes(view.element, { 'data-selected': ids[i] === selected });
    });
    keepTabStop();
  }

  onResize(ruler, (width) => {
    width_rem = width;
    // Drawing can change the size of a neighbour, which an observer's callback must not do.
    requestAnimationFrame(draw);
  });
  return {
    element,
    /** @param {ServerView[]} next */
    render(next) {
      servers = next;
      draw();
    },
    /** @param {number | null} id */
    select(id) {
      selected = id;
      draw();
    },
  };
}

/**
 * A follower has something of the leader's term that the leader lacks, so its sample is later.
 * @param {ServerView[]} servers
 * @param {ServerState | null} leader
 * @returns {boolean}
 */
function seemsAhead(servers, leader) {
  return servers.some(({ state }) => leader && state?.terms.at(-1)?.term === leader.term
    && (state.last_index > leader.last_index || state.commit_index > leader.commit_index));
}

/**
 * What a row depends on. Timers are left out, because they change in every frame.
 * @param {ServerView} server
 * @returns {unknown[]}
 */
function fingerprint({ id, state }) {
  if (!state) return [id];
  const { entries, followers } = state;
  return [
    id, state.term, state.snapshot, state.receiving, state.terms, state.first_index,
    state.last_index, state.durable_index, state.commit_index, state.applied_index,
    entries.length, entries.at(-1),
    followers.map((it) => [it.id, it.next_index, it.match_index, it.sending]),
  ];
}

/**
 * Divides a row, in rem: the name, a gutter for what precedes the window, the cells, and the
 * leader's numbers if there is space for them.
 * @param {ServerView[]} servers
 * @param {number} width_rem
 * @param {boolean} isTight
 * @param {boolean} isReplay
 */
function measure(servers, width_rem, isTight, isReplay) {
  const states = servers.flatMap(({ state }) => state ?? []);
  const longest = formatCount(Math.max(999, ...states.map((state) => state.last_index + 1)));
  const number = DIGIT_REM * longest.length;
  const termDigits = String(Math.max(0, ...states.map((state) => state.term))).length;
  const gutter = states.some((state) => state.snapshot) ? Math.max(5.2, number + 2.3) : 2.2;
  const numbers = width_rem > 44 && servers.length > 1 ? number + 3.6 : 0;
  const name = isTight ? TIGHT_REM.name : NAME_REM;
  const available = width_rem - name - gutter - numbers;
  const isShort = states.every((state) => (state.last_index + 1) * WIDE_CELL_REM <= available);
  const characters = longestCommand(servers);
  const text_rem = Math.max(0.6 * termDigits + 0.65, isTight && characters ? TIGHT_REM.command : 0);
  const narrow = Math.max(width_rem > 44 ? 2.4 : 2.1, text_rem);
  const isWide = isShort || characters > CHARACTERS.narrow;
  const wanted = characters > CHARACTERS.wide ? TWO_LINE_CELL_REM : WIDE_CELL_REM;
  const cellMin = isWide ? Math.max(narrow, wanted) : narrow;
  const squeezed = characters > 0 ? SQUEEZED.commands : SQUEEZED.terms;
  const fitting = Math.floor(available / Math.max(squeezed.cell_rem, text_rem));
  const columnsMin = isReplay && !isShort ? Math.min(squeezed.columns, fitting) : 0;
  const columnsMax = Math.max(3, columnsMin, Math.floor(available / cellMin));
  // In a replay, empty columns give their space to the texts of the entries.
  const used = Math.max(3, ...states.map((state) => state.last_index + 1));
  const needed = Math.max(used, Math.floor(available / wanted));
  const columns = isReplay && characters > 0 ? Math.min(columnsMax, needed) : columnsMax;
  return { columns, name, gutter, numbers, cell: available / columns };
}

/**
 * @param {ServerView[]} servers
 * @returns {number} In characters.
 */
function longestCommand(servers) {
  const entries = servers.flatMap(({ state }) => state?.entries ?? []);
  const commands = entries.filter((entry) => entry.kind === 'command' && !isInternal(entry));
  // The label of a run, such as "clock ×12", takes two lines.
  const forRuns = entries.some((entry) => entry.first) ? CHARACTERS.wide + 1 : 0;
  return Math.max(forRuns, ...commands.map((entry) => shortText(entry).length));
}

/**
 * Labels every column, or every second, fifth or tenth if the numbers are long.
 * @param {HTMLElement} ruler
 * @param {LogWindow} window
 * @param {number} cell_rem
 * @returns {void}
 */
function drawRuler(ruler, window, cell_rem) {
  const { start, scale, columns } = window;
  const label_rem = DIGIT_REM * formatCount(lastIndexOf(window, columns)).length + 0.5;
  const every = [1, 2, 5].find((count) => count * cell_rem >= label_rem) ?? 10;
  const labels = [html('span', { class: 'log-ruler-name' }, 'index')];
  for (let column = 1; column <= columns; column += 1) {
    if ((start / scale + column) % every !== 0) continue;
    const index = formatCount(lastIndexOf(window, column));
    const label = html('span', { 'data-sparse': every > 1 }, index);
    setVariables(label, { column });
    labels.push(label);
  }
  ruler.replaceChildren(...labels);
}

/** @returns {HTMLElement} */
function createLegend() {
  /** @type {(sample: HTMLElement, text: string | Node, tip: string) => HTMLElement} */
  const item = (sample, text, tip) => html('li', { 'data-tip': tip }, sample, text);
  /** @type {(stage: string) => HTMLElement} */
  const cell = (stage) => html('i', { class: 'log-sample', 'data-stage': stage });
  /** @type {(name: string) => HTMLElement} */
  const mark = (name) => html('b', { class: 'log-mark', 'data-name': name }, name[0].toUpperCase());
  /** @type {(name: string) => HTMLElement} */
  const variable = (name) => html('span', {},
    name, html('span', { class: 'log-suffix' }, '_index'));
  return html('ul', { class: 'board-legend', 'aria-label': 'Legend' },
    item(cell('committed'), 'committed', 'This server knows that the entry is committed.'),
    item(cell('uncommitted'), 'uncommitted', 'On disk, but not known here to be committed.'),
    item(cell('not durable'), 'not durable', 'Only in memory: a crash loses it.'),
    item(cell('internal'), 'internal', 'An entry that the servers write for themselves.'),
    item(cell('conflict'), 'conflict', 'The leader’s log differs here, or at an earlier index.'),
    item(mark('applied'), 'applied', 'The last entry that the state machine has executed.'),
    item(mark('commit'), 'commit', 'The last entry that this server knows to be committed.'),
    item(mark('durable'), 'durable', 'The last entry on this server’s disk.'),
    item(html('i', { class: 'log-match' }), variable('match'),
      'match_index: the leader knows that this log equals its own up to here.'),
    item(html('i', { class: 'log-next' }), variable('next'),
      'next_index: the next entry that the leader will send to this server.'));
}

/**
 * Makes the grid a single tab stop, within which the arrow keys move.
 * @param {HTMLElement} grid
 * @returns {() => void} Restores the tab stop after rows or cells have changed.
 */
function navigateByArrows(grid) {
  /** @type {(parent: Element | null | undefined) => HTMLElement[]} */
  const cellsOf = (parent) => [...parent?.querySelectorAll('[tabindex]:not([hidden])') ?? []]
    .filter((cell) => cell instanceof HTMLElement);
  grid.addEventListener('keydown', (event) => {
    const cell = event.target;
    if (!(cell instanceof HTMLElement) || !event.key.startsWith('Arrow')) return;
    event.preventDefault();
    event.stopPropagation();
    const row = cell.closest('[role=row]');
    const cells = cellsOf(row);
    const x = cell.getBoundingClientRect().left;
    /** @type {(other: Element) => number} */
    const distance = (other) => Math.abs(other.getBoundingClientRect().left - x);
    /** @type {(other: Element | null | undefined) => HTMLElement | undefined} */
    const nearest = (other) => cellsOf(other).sort((a, b) => distance(a) - distance(b))[0];
    if (event.key === 'ArrowLeft') cells[cells.indexOf(cell) - 1]?.focus();
    if (event.key === 'ArrowRight') cells[cells.indexOf(cell) + 1]?.focus();
    if (event.key === 'ArrowUp') nearest(row?.previousElementSibling)?.focus();
    if (event.key === 'ArrowDown') nearest(row?.nextElementSibling)?.focus();
  });
  grid.addEventListener('focusin', ({ target }) => {
    for (const cell of grid.querySelectorAll('[tabindex]')) {
      setAttributes(cell, { tabindex: cell === target ? 0 : -1 });
    }
  });
  return () => {
    const cells = cellsOf(grid);
    if (cells.length > 0 && cells.every((cell) => cell.tabIndex < 0)) cells[0].tabIndex = 0;
  };
}
