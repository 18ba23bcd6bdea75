// The card with the state machines: a row for each key, and a column for each server.

import { html, setAttributes, setText } from '../shared/dom.js';
import { formatCount } from '../shared/format.js';

/** @import {KeyView, ServerView, StoreView} from '../shared/types.js' */

/** `REPORT_PREFIX_BYTES_MAX` in `store.rs`. */
const PREFIX_BYTES_MAX = 128;
/** @type {Record<string, string | undefined>} */
const ESCAPES = { n: '\n', r: '\r', t: '\t' };

/**
 * @param {(prefix: string) => void} [onFilter] Without it, the card has no filter.
 * @returns {{element: HTMLElement, render(servers: ServerView[]): void}}
 */
export function createKeys(onFilter) {
  const remark = html('span', { class: 'keys-remark' });
  const filter = html('input', {
    type: 'search', 'aria-label': 'Start of the keys', placeholder: 'Key starts with…',
    spellcheck: 'false', autocomplete: 'off', autocapitalize: 'off',
  });
  const [head, body] = [html('thead'), html('tbody')];
  const note = html('p', { class: 'keys-note' });
  const look = { class: 'keys', role: 'group', 'aria-label': 'Keys', tabindex: 0 };
  const element = html('section', { class: 'card board-keys', 'aria-label': 'Keys and values' },
    html('header', {}, html('h2', {}, 'Keys and values'), remark),
    html('div', look, html('table', {}, head, body)),
    html('footer', {}, note, onFilter && filter));
  /** @type {unknown[]} */
  let drawn = [];
  let [drawnRows, prefix] = ['', ''];
  filter.addEventListener('input', () => {
    const bytes = bytesOf(filter.value).slice(0, PREFIX_BYTES_MAX);
    prefix = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
    onFilter?.(prefix);
  });

  /** @type {(all: ServerView[]) => void} */
  function render(all) {
    setAttributes(element, { hidden: all.every(({ store }) => store === undefined) });
    const inputs = all.flatMap(({ id, condition, store }) => [id, condition, store]);
    if (inputs.length === drawn.length && inputs.every((it, i) => it === drawn[i])) return;
    drawn = inputs;
    // A view for an earlier filter says nothing about these keys. It stays until a new one comes.
    const isOutdated = (/** @type {ServerView} */ { store }) =>
      Boolean(store) && (store?.prefix ?? '') !== prefix;
    const servers = all.map((it) => (isOutdated(it) ? { ...it, store: null } : it));
    if (all.some(isOutdated) && !servers.some(({ store }) => store)) return;
    head.replaceChildren(html('tr', {}, html('th', {}, 'key'), ...servers.map(heading)));
    const rows = rowsOf(servers.map(({ store }) => store));
    // Redrawing the same rows would end a selection of their text.
    const signature = JSON.stringify([rows, servers.map(({ condition }) => condition)]);
    if (signature !== drawnRows) body.replaceChildren(...rows.map((it) => drawRow(it, servers)));
    drawnRows = signature;
    setText(remark, rows.some((row) => row.differs) ? 'The copies differ' : '');
    const sentences = [
      onFilter && 'Database 0.',
      describeLimits(servers.flatMap(({ store }) => store ?? []), rows.length),
      body.querySelector('[data-behind]') && 'Underlined: a copy that differs.',
    ];
    setText(note, sentences.filter(Boolean).join(' '));
  }

  return { element, render };
}

/**
 * Reads the start of a key as the card prints it: with escapes, and with or without quotes.
 * @param {string} text It may end within an escape, which the user is still typing.
 * @returns {number[]}
 */
function bytesOf(text) {
  const encode = (/** @type {string} */ part) => [...new TextEncoder().encode(part)];
  const parts = text.match(/\\x\p{AHex}{2}|\\(?:x\p{AHex}?)?$|\\[nrt\\"']|./gsu) ?? [];
  const isQuoted = parts[0] === '"';
  const end = isQuoted && parts.at(-1) === '"' ? -1 : parts.length;
  return parts.slice(isQuoted ? 1 : 0, end).flatMap((part) => {
    if (part[0] !== '\\') return encode(part);
    if (part[1] === 'x') return part.length === 4 ? [parseInt(part.slice(2), 16)] : [];
    return encode(ESCAPES[part[1]] ?? part.slice(1));
  });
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
  for (const store of stores) {
    store?.keys.forEach(({ key }, position) => {
      const row = rows.get(key) ?? { key, cells: stores.map(() => 'unknown'), differs: false };
      const later = new Set(store.keys.slice(position + 1).map((it) => it.key));
      stores.forEach((other, column) => {
        // A view that goes on to a later key would have had this one.
        const isCovered = other?.is_complete || other?.keys.some((it) => later.has(it.key));
        const view = other?.keys.find((it) => it.key === key);
        row.cells[column] = view ?? (isCovered ? 'absent' : row.cells[column]);
      });
      rows.set(key, row);
    });
  }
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
  const indexes = servers.map(({ store }, column) =>
    (store && cells[column] !== 'unknown' ? store.applied_index : -1));
  const newest = JSON.stringify(cells[indexes.indexOf(Math.max(...indexes))]);
  const values = cells.map((cell, column) => {
    const [text, tip] = describeCell(cell);
    return html('td', {
      'data-tip': tip,
      'data-value': typeof cell === 'object' && cell.kind === 'string',
      'data-old': servers[column].condition !== 'up',
      // A narrow cell may hide the difference.
      'data-behind': typeof cell === 'object' && JSON.stringify(cell) !== newest,
    }, text);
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
  const text = cell.kind === 'string' ? cell.value || '""' : `(${cell.kind})`;
  if (cell.version) {
    const tip = `${text}, last written by entry ${formatCount(cell.version)}`;
    return [`${text} @${cell.version}`, tip];
  }
  const looksLikeSign = cell.kind === 'string' && /^([–?]|\(\w+\))$/.test(text);
  return looksLikeSign ? [`"${text}"`, `"${text}"`] : [text, text];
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
  if (stores[0].prefix) {
    if (cut) return `The first ${cut.keys.length} such keys.`;
    return rows === 0 ? 'No such key.' : '';
  }
  if (cut) return `The first ${cut.keys.length} of ${formatCount(cut.key_count)} keys.`;
  return rows === 0 ? 'No keys yet.' : '';
}
