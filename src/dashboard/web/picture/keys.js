// The card with the state machines: a row for each key, and a column for each server.

import { html, setAttributes, setText } from '../shared/dom.js';
import { formatCount } from '../shared/format.js';

/** @import {KeyView, ServerView, StoreView} from '../shared/types.js' */

/** @returns {{element: HTMLElement, render(servers: ServerView[]): void}} */
export function createKeys() {
  const remark = html('span', { class: 'keys-remark' });
  const [head, body] = [html('thead'), html('tbody')];
  const note = html('p', { class: 'keys-note' });
  const look = { class: 'keys', role: 'group', 'aria-label': 'Keys', tabindex: 0 };
  const element = html('section', { class: 'card board-keys', 'aria-label': 'Keys and values' },
    html('header', {}, html('h2', {}, 'Keys and values'), remark),
    html('div', look, html('table', {}, head, body)), note);
  /** @type {unknown[]} */
  let drawn = [];
  let drawnRows = '';

  /** @type {(servers: ServerView[]) => void} */
  function render(servers) {
    setAttributes(element, { hidden: servers.every(({ store }) => store === undefined) });
    const inputs = servers.flatMap(({ id, condition, store }) => [id, condition, store]);
    if (inputs.length === drawn.length && inputs.every((it, i) => it === drawn[i])) return;
    drawn = inputs;
    head.replaceChildren(html('tr', {}, html('th', {}, 'key'), ...servers.map(heading)));
    const rows = rowsOf(servers.map(({ store }) => store));
    // Redrawing the same rows would end a selection of their text.
    const signature = JSON.stringify([rows, servers.map(({ condition }) => condition)]);
    if (signature !== drawnRows) body.replaceChildren(...rows.map((it) => drawRow(it, servers)));
    drawnRows = signature;
    setText(remark, rows.some((row) => row.differs) ? 'The copies differ' : '');
    setText(note, describeLimits(servers.flatMap(({ store }) => store ?? []), rows.length));
  }

  return { element, render };
}

/**
 * `absent` means that the server lacks the key, and `unknown` that its view does not say.
 * @typedef {{key: string, cells: (KeyView | 'absent' | 'unknown')[], differs: boolean}} Row
 */

/**
 * @param {(StoreView | null | undefined)[]} stores
 * @returns {Row[]}
 */
export function rowsOf(stores) {
  /** @type {Map<string, Row>} */
  const rows = new Map();
  stores.forEach((store, column) => store?.keys.forEach((view, position) => {
    // Long keys can be cut to the same text.
    const twins = store.keys.slice(0, position).filter((it) => it.key === view.key).length;
    const name = `${twins} ${view.key}`;
    const cells = stores.map((it) => (it?.is_complete ? 'absent' : 'unknown'));
    /** @type {Row} */
    const row = rows.get(name) ?? { key: view.key, cells, differs: false };
    row.cells[column] = view;
    rows.set(name, row);
  }));
  for (const row of rows.values()) {
    const known = row.cells.filter((cell) => cell !== 'unknown');
    row.differs = new Set(known.map((cell) => JSON.stringify(cell))).size > 1;
  }
  return [...rows.values()].sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key));
}

/**
 * @param {ServerView} server
 * @returns {HTMLElement}
 */
function heading({ id, condition, store }) {
  const index = store && `after index ${formatCount(store.applied_index)}`;
  const tip = `n${id}, ${index ?? 'not shown'}${store && condition !== 'up' ? ', last known' : ''}`;
  return html('th', { scope: 'col', 'data-tip': tip, 'data-old': condition !== 'up' }, `n${id}`);
}

/**
 * @param {Row} row
 * @param {ServerView[]} servers
 * @returns {HTMLElement}
 */
function drawRow({ key, cells, differs }, servers) {
  const values = cells.map((cell, column) => {
    const [text, tip] = describeCell(cell);
    const isValue = typeof cell === 'object' && cell.kind === 'string';
    const isOld = servers[column].condition !== 'up';
    return html('td', { 'data-tip': tip, 'data-value': isValue, 'data-old': isOld }, text);
  });
  const name = html('th', { scope: 'row', 'data-tip': key }, key || '""');
  return html('tr', { 'data-differs': differs }, name, ...values);
}

/**
 * @param {Row['cells'][number]} cell
 * @returns {[string, string]} Its text and its tooltip.
 */
function describeCell(cell) {
  if (cell === 'absent') return ['–', 'This server does not have the key.'];
  if (cell === 'unknown') return ['?', 'The key is not among those shown for this server.'];
  if (cell.kind !== 'string') return [`(${cell.kind})`, 'Only the values of strings are shown.'];
  return [cell.value || '""', cell.value];
}

/**
 * @param {StoreView[]} stores
 * @param {number} rows
 * @returns {string}
 */
function describeLimits(stores, rows) {
  if (stores.length === 0) return 'Keys are shown only if you may run SCAN and GET.';
  const cut = stores.find((it) => !it.is_complete);
  if (stores.some((it) => it.is_filtered)) {
    return `Only the keys that you may read${cut ? ', among the first few' : ''}.`;
  }
  if (cut) return `The first ${cut.keys.length} of ${formatCount(cut.key_count)} keys.`;
  return rows === 0 ? 'No keys yet.' : '';
}
