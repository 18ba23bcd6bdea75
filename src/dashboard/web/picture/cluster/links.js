// The links between all pairs of servers. Each has a line, and a marker that is also its button.

import { html, setAttributes, setText, svg } from '../../shared/dom.js';
import { onActivate, reconcile } from '../elements.js';
import { MARKER_RADIUS, along, covers, markerPoint, overlap, translate } from './ring.js';

/** @import {LinkView} from '../../shared/types.js' */
/** @import {Box, Point} from './ring.js' */

/** With more notes than this, the card's header lists them and the links only change style. */
const NOTES_DRAWN_MAX = 6;
/** The size of a label's character, at its largest. */
const CHARACTER = { width: 8, height: 17 };
const ONE_WAY_LABEL_Y = 23;
const SCISSORS_ICON = 'M-2.5 2.5 4-7M2.5 2.5-4-7M-4 2a2.3 2.3 0 1 0 .1 0M4 2a2.3 2.3 0 1 0 .1 0';
const ONE_WAY_ICON = 'M-7 0H2M-1.5-4 2.5 0-1.5 4M6-5V5';

/**
 * @typedef {object} Pair
 * @property {number} a The smaller id.
 * @property {number} b
 * @property {Point} from Where `a` is.
 * @property {Point} to
 * @property {Point} marker
 * @property {LinkView[]} cuts The directions that are cut.
 * @property {string} note
 */

/** @param {((a: number, b: number) => void) | undefined} onLink */
export function createLinks(onLink) {
  const [lines, markers] = [svg('g', { 'aria-hidden': 'true' }), svg('g')];
  const hint = html('span', { class: 'ring-hint' });
  /** @type {Map<string, ReturnType<typeof createLink>>} */
  const views = new Map();
  /** @type {Map<string, {element: Element}>} */
  const lineViews = new Map();
  let [isEnabled, drawn] = [false, ''];
  /** @type {Box[]} */
  let taken = [];

  /** @type {(a: number, b: number) => void} */
  const activate = (a, b) => {
    if (isEnabled) onLink?.(Math.min(a, b), Math.max(a, b));
  };

  /**
   * @param {LinkView[]} faults
   * @param {Map<number, Point>} places
   * @param {Box[]} serverLabels
   * @returns {Box[]} Those, and the links' own markers and labels.
   */
  function update(faults, places, serverLabels) {
    const signature = JSON.stringify([isEnabled, faults, [...places], serverLabels]);
    if (signature === drawn) return taken;
    drawn = signature;
    const pairs = pairsOf(faults, places);
    const notes = pairs.map((pair) => pair.note).filter(Boolean);
    const isCrowded = notes.length > NOTES_DRAWN_MAX;
    const keys = pairs.map(({ a, b }) => `${a}-${b}`);
    const links = reconcile(markers, views, keys, (key) => createLink(key, activate));
    taken = [...serverLabels];
    const labels = labelsThatFit(pairs, [...places.values()], taken, isCrowded);
    links.forEach((link, i) => link.update(pairs[i], isEnabled, labels[i] ?? ''));
    reconcile(lines, lineViews, keys, (key) => ({ element: links[keys.indexOf(key)].line }));
    const unlabelled = new Set(pairs.flatMap(({ note }, i) => (note && !labels[i] ? [note] : [])));
    setText(hint, unlabelled.size > 0 ? `Dotted links: ${[...unlabelled].join('; ')}` : '');
    return taken;
  }

  /** @param {boolean} value */
  function setEnabled(value) {
    isEnabled = value && Boolean(onLink);
  }

  return { lines, markers, hint, update, activate, setEnabled };
}

/**
 * @param {LinkView[]} faults
 * @param {Map<number, Point>} places
 * @returns {Pair[]}
 */
function pairsOf(faults, places) {
  return [...places].flatMap(([a, from]) => [...places].filter(([b]) => a < b).map(([b, to]) => {
    const own = faults.filter((it) => Math.min(it.from, it.to) === a
      && Math.max(it.from, it.to) === b);
    const cuts = own.filter((it) => it.is_cut);
    const notes = new Set(own.filter((it) => it.note && !it.is_cut).map((it) => it.note));
    const marker = markerPoint(from, to, [...places.values()]);
    return { a, b, from, to, marker, cuts, note: [...notes].join(' / ') };
  }));
}

/**
 * The label of each link. One that would cover a server, a cut's marker or another label is left
 * out: the link's style and its tooltip say the same.
 * @param {Pair[]} pairs
 * @param {Point[]} servers
 * @param {Box[]} taken The markers and the labels are added to it.
 * @param {boolean} isCrowded No link gets a label.
 * @returns {string[]}
 */
function labelsThatFit(pairs, servers, taken, isCrowded) {
  const size = { width: 2 * MARKER_RADIUS, height: 2 * MARKER_RADIUS };
  taken.push(...pairs.filter((it) => it.cuts.length > 0).map((it) => ({ ...it.marker, ...size })));
  return pairs.map(({ marker, cuts, note }) => {
    const isOneWay = cuts.length === 1;
    const label = isOneWay ? `n${cuts[0].from} → n${cuts[0].to} cut` : note;
    const [x, y] = [marker.x, marker.y + (isOneWay ? ONE_WAY_LABEL_Y : 0)];
    const box = { x, y, width: CHARACTER.width * label.length, height: CHARACTER.height };
    const collides = servers.some((it) => covers(box, it)) || taken.some((it) => overlap(box, it));
    if (!label || isCrowded || collides) return '';
    taken.push(box);
    return label;
  });
}

/**
 * @param {string} key
 * @param {(a: number, b: number) => void} activate
 */
function createLink(key, activate) {
  const [a, b] = key.split('-').map(Number);
  const [stroke, target] = [svg('path'), svg('path', { class: 'ring-target' })];
  const line = svg('g', { class: 'ring-line' }, stroke, target);
  const icon = svg('path');
  const note = svg('text', { class: 'ring-notes' });
  const element = svg('g', { class: 'ring-link', 'data-link': key },
    svg('g', { class: 'ring-marker' }, svg('circle', { r: MARKER_RADIUS }), icon), note);
  line.addEventListener('click', () => activate(a, b));
  onActivate(element, () => activate(a, b));
  for (const part of [line, element]) {
    for (const type of ['pointerenter', 'pointerleave']) {
      part.addEventListener(type, () => {
        for (const it of [line, element]) it.classList.toggle('hovered', type === 'pointerenter');
      });
    }
  }

  /**
   * @param {Pair} pair
   * @param {boolean} isEnabled
   * @param {string} label
   */
  function update(pair, isEnabled, label) {
    const { from, to, cuts } = pair;
    const [start, end] = [along(from, to, 0), along(from, to, 1)];
    const d = `M${start.x} ${start.y}L${end.x} ${end.y}`;
    for (const path of [stroke, target]) setAttributes(path, { d });

    const isOneWay = cuts.length === 1;
    const fault = describeFault(pair);
    const action = `${cuts.length > 0 ? 'Restore' : 'Cut'} the link between n${a} and n${b}`;
    const shared = {
      'data-cut': cuts.length > 0 && (isOneWay ? 'one-way' : 'both'),
      'data-noted': Boolean(pair.note),
      'data-enabled': isEnabled,
      'data-tip': [fault, isEnabled && action].filter(Boolean).join('\n') || null,
    };
    setAttributes(line, { ...shared, 'data-tip': null });
    setAttributes(element, {
      ...shared,
      transform: translate(pair.marker),
      role: isEnabled ? 'button' : fault !== '' && 'img',
      tabindex: isEnabled && 0,
      'aria-label': isEnabled ? action : fault || null,
      'aria-description': (isEnabled && fault) || null,
    });

    const degrees = (Math.atan2(to.y - from.y, to.x - from.x) * 180) / Math.PI;
    const turn = isOneWay && cuts[0].from === b ? 180 : 0;
    setAttributes(icon, {
      d: isOneWay ? ONE_WAY_ICON : SCISSORS_ICON,
      transform: isOneWay && `rotate(${degrees + turn})`,
    });
    setText(note, label);
    setAttributes(note, { y: isOneWay ? ONE_WAY_LABEL_Y : 0 });
  }

  return { element, line, update };
}

/**
 * @param {Pair} pair
 * @returns {string} Empty for a healthy link.
 */
function describeFault({ a, b, cuts, note }) {
  const link = `The link between n${a} and n${b}`;
  if (cuts.length > 1) return `${link} is cut.`;
  const oneWay = cuts.map(({ from, to }) => `Messages from n${from} to n${to} are lost.`);
  return [...oneWay, note && `${link}: ${note}.`].filter(Boolean).join(' ');
}
