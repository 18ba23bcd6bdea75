// The messages that move along the links, each direction in a lane of its own, and their legend.

import { html, setAttributes, setText, svg } from '../../shared/dom.js';
import { setVariables } from '../elements.js';
import { termColor } from '../terms.js';
import { along, covers, overlap, translate } from './ring.js';
import { chooseMessages, lookOf } from './traffic.js';

/** @import {MessageSummary, MessageView} from '../../shared/types.js' */
/** @import {Box, Point} from './ring.js' */
/** @import {Look} from './traffic.js' */

const LANE_OFFSET = 12;
/** Where a lost message stops: short of the marker of a cut link. */
const LOST_AT = 0.36;
/** How far a message may be drawn from its place on its link, to avoid a label: nearest first. */
const SHIFTS = Array.from({ length: 51 }, (_, i) => (i % 2 ? 0.02 : -0.02) * Math.ceil(i / 2));
const HEART = 'M0 4.6C-8-.8-3.2-7 0-2.6 3.2-7 8-.8 0 4.6z';
const CHECK = 'M-4 .2-1.2 3 4-3';
const CROSS = 'M-6-6 6 6M6-6-6 6';

/** @param {(a: number, b: number) => void} onClick A click on a message is meant for its link. */
export function createMessages(onClick) {
  const element = svg('g', { 'aria-hidden': 'true' });
  const reducedMotion = matchMedia('(prefers-reduced-motion: reduce)');
  /** @type {Map<string, ReturnType<typeof createSprite>>} */
  const drawn = new Map();
  /** @type {ReturnType<typeof createSprite>[]} */
  const spare = [];

  /**
   * @param {MessageView[]} messages
   * @param {Map<number, Point>} places
   * @param {Box[]} labels What a message must not cover.
   */
  function update(messages, places, labels) {
    const [taken, servers] = [[...labels], [...places.values()]];
    /** @type {(box: Box) => boolean} */
    const isFree = (box) =>
      !servers.some((it) => covers(box, it)) && !taken.some((it) => overlap(box, it));
    const isStill = reducedMotion.matches;
    const chosen = chooseMessages(messages, drawn, isStill ? 1 : undefined);
    const keys = new Set(chosen.map((message) => message.key));
    for (const [key, sprite] of drawn) {
      if (keys.has(key)) continue;
      sprite.element.remove();
      drawn.delete(key);
      spare.push(sprite);
    }
    for (const message of chosen) {
      const [from, to] = [places.get(message.from), places.get(message.to)];
      if (!from || !to || from === to) continue;
      let sprite = drawn.get(message.key);
      if (!sprite) {
        sprite = spare.pop() ?? createSprite();
        sprite.show(message);
        sprite.element.onclick = () => onClick(message.from, message.to);
        drawn.set(message.key, sprite);
        element.append(sprite.element);
      }
      const hasEnded = message.is_lost && message.progress >= LOST_AT;
      const progress = isStill || hasEnded ? LOST_AT : message.progress;
      const size = hasEnded ? { width: 14, height: 14 } : sprite.size();
      /** @type {(shift: number) => Box} */
      const boxAt = (shift) => ({ ...along(from, to, progress + shift, LANE_OFFSET), ...size });
      const shift = SHIFTS.find((it) => Math.abs(progress + it - 0.5) <= 0.5 && isFree(boxAt(it)));
      if (shift !== undefined) taken.push(boxAt(shift));
      sprite.move(boxAt(shift ?? 0), Math.atan2(to.y - from.y, to.x - from.x));
      setAttributes(sprite.element, {
        'data-lost': hasEnded,
        'data-crowded': shift === undefined,
        'data-tip': describe(message),
      });
    }
  }

  return { element, update };
}

/** @returns {HTMLElement} */
export function createMessageLegend() {
  /** @type {(text: string, kind: string, is_refusal?: boolean) => HTMLElement} */
  const item = (text, kind, is_refusal = false) => {
    const { shape, isReply } = lookOf({ kind, entries: 1, is_refusal });
    const isDot = shape === 'dot';
    const sample = svg('g',
      { class: 'ring-message', 'data-reply': isReply, 'data-refusal': is_refusal },
      svg('path', { class: 'ring-body', d: outline(shape, isDot ? 10 : 13) }),
      isDot && svg('path', { class: 'ring-glyph', d: isReply ? CHECK : HEART }));
    return entry(text, sample);
  };
  /** @type {(text: string, sample: SVGElement) => HTMLElement} */
  const entry = (text, sample) => html('li', {},
    svg('svg', { viewBox: '-15 -12 30 24', 'aria-hidden': 'true' }, sample), text);
  return html('ul', { class: 'board-legend', 'aria-label': 'Legend' },
    entry('timer', svg('path', { class: 'ring-remaining', d: 'M-6 7A9 9 0 1 1 9 0' })),
    item('heartbeat', 'Heartbeat'),
    item('entries', 'AppendEntries'),
    item('vote', 'RequestVote'),
    item('reply', 'AppendEntriesReply'),
    item('refusal', 'RequestVoteReply', true),
    entry('lost', svg('path', { class: 'ring-cross', d: CROSS })));
}

/** The elements of one message. They are reused for a later one. */
function createSprite() {
  const arrow = svg('path', { class: 'ring-arrow', d: 'M1-4.5 11 0 1 4.5 3.5 0z' });
  const [body, glyph] = ['ring-body', 'ring-glyph'].map((it) => svg('path', { class: it }));
  const label = svg('text');
  const element = svg('g', { class: 'ring-message' },
    arrow, body, glyph, label, svg('path', { class: 'ring-cross', d: CROSS }));
  let halfWidth = 0;
  return {
    element,
    size: () => ({ width: 2 * halfWidth + 2, height: 21 }),
    /** @param {MessageSummary} message */
    show(message) {
      const look = lookOf(message);
      const isDot = look.shape === 'dot';
      halfWidth = isDot ? 10 : 8 + 3.5 * look.label.length;
      setAttributes(element, {
        'data-message': message.kind,
        'data-reply': look.isReply,
        'data-refusal': message.is_refusal,
      });
      setVariables(element, { term: termColor(message.term ?? 0) });
      setAttributes(body, { d: outline(look.shape, halfWidth) });
      setAttributes(glyph, { d: isDot && (look.isReply ? CHECK : HEART) });
      setText(label, look.label);
    },
    /** @type {(point: Point, radians: number) => void} */
    move(point, radians) {
      const toEdge = halfWidth === 10 ? 10
        : Math.min(halfWidth / Math.abs(Math.cos(radians)), 10 / Math.abs(Math.sin(radians)));
      const degrees = Math.round((radians * 180) / Math.PI);
      setAttributes(element, { transform: translate(point) });
      setAttributes(arrow, { transform: `rotate(${degrees}) translate(${toEdge.toFixed()})` });
    },
  };
}

/**
 * @param {Look['shape']} shape
 * @param {number} w Half of its width. Its height is 20.
 * @returns {string} The data of an SVG path.
 */
function outline(shape, w) {
  if (shape === 'box') return `M${-w} -10H${w}V10H${-w}z`;
  if (shape === 'slant') return `M${4 - w} -10H${w + 2}L${w - 4} 10H${-w - 2}z`;
  if (shape === 'hexagon') return `M${5 - w} -10H${w - 5}l7 10-7 10H${5 - w}l-7-10z`;
  return `M${10 - w} -10H${w - 10}a10 10 0 0 1 0 20H${10 - w}a10 10 0 0 1 0-20z`;
}

/**
 * @param {MessageView} message
 * @returns {string}
 */
function describe({ kind, from, to, term, text, is_lost }) {
  const heading = `${kind} from n${from} to n${to}${is_lost ? ' (lost)' : ''}`;
  return `${heading}\n${term === null ? '' : `term=${term} `}${text}`.trim();
}
