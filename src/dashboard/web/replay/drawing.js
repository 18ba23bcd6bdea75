// Draws the steps that are in view as a space-time diagram: time runs to the right, each server is
// a line, and each message an arrow from its sender's line to its receiver's.

import { termColor } from '../picture/terms.js';
import { svg } from '../shared/dom.js';
import { countWhile, formatTime, isNotable } from './outline.js';

/** @import {Flight} from './messages.js' */
/** @import {Outline, Span, StepEvent} from './outline.js' */
/** @import {Recording} from './recording.js' */

/**
 * The steps in view and their place in the drawing. Lengths are in pixels.
 * @typedef {object} View
 * @property {number} first
 * @property {number} last
 * @property {number} rem
 * @property {number} top Where the lines of the servers begin.
 * @property {number} bottom Where they end.
 * @property {(step: number) => number} x
 * @property {(id: number) => number} y
 */

/** Half the thickness of a server's line, in rem. */
const HALF_LINE = 0.44;
/** The width of a character in a label, in rem. It errs on the wide side. */
const CHARACTER = 0.4;

/**
 * @param {Recording} recording
 * @param {Outline} outline
 * @param {Flight[]} flights Those to draw.
 * @param {View} view
 * @returns {{back: SVGElement[], front: SVGElement[]}} `back` is dimmed beyond the cursor.
 */
export function draw(recording, outline, flights, view) {
  const from = countWhile(outline.events, (event) => event.step < view.first);
  const to = countWhile(outline.events, (event) => event.step <= view.last);
  /** @type {(spans: Span[]) => Span[]} */
  const inView = (spans) => spans.filter((it) => it.end > view.first && it.start <= view.last);
  const back = [
    ...inView(outline.partitions).map((span) => drawPartition(span, view)),
    ...drawAxis(recording, view),
    ...flights.map((flight) => drawMessage(flight, view)),
  ];
  const front = [
    ...[...outline.roles].flatMap(([id, all]) => inView(all).map((it) => drawRole(id, it, view))),
    ...drawEvents(outline.events.slice(from, to), view),
    ...drawMistake(recording, outline, view),
    ...drawViolation(recording, view),
  ];
  return { back, front };
}

/**
 * @param {Recording} recording
 * @param {View} view
 * @returns {SVGElement[]}
 */
function drawAxis(recording, view) {
  const stepWidth = view.x(1) - view.x(0);
  const every = [1, 2, 5, 10, 20, 50, 100, 200].find((n) => n * stepWidth > 6 * view.rem) ?? 500;
  const last = Math.min(view.last - (3.5 * view.rem) / stepWidth, recording.steps.length - 1);
  const ticks = [];
  for (let step = Math.ceil(view.first / every) * every; step <= last; step += every) {
    const [x, y] = [view.x(step), view.bottom + 0.8 * view.rem];
    ticks.push(
      svg('line', { class: 'st-grid', x1: x, x2: x, y1: view.top, y2: y }),
      svg('text', { class: 'st-time', x: x + 4, y }, formatTime(recording, step)),
    );
  }
  return ticks;
}

/**
 * The part of a span that is in view, and how many characters fit into it.
 * @param {Span} span
 * @param {View} view
 * @returns {{x: number, width: number, characters: number}}
 */
function extent(span, view) {
  const x = view.x(Math.max(span.start, view.first));
  const width = Math.max(view.x(Math.min(span.end, view.last)) - x - 1, 1);
  return { x, width, characters: Math.floor((width / view.rem - 0.5) / CHARACTER) };
}

/**
 * @param {Span} span
 * @param {View} view
 * @returns {SVGElement}
 */
function drawPartition(span, view) {
  const { x, width, characters } = extent(span, view);
  const fits = span.label.length <= characters;
  const label = fits ? span.label : characters > 3 && `${span.label.slice(0, characters - 1)}…`;
  return svg(
    'g',
    { class: 'st-partition' },
    svg('title', {}, span.label),
    svg('rect', { x, width, y: 0, height: view.bottom, rx: 3 }),
    svg('text', { x: x + 0.3 * view.rem, y: 0.75 * view.rem }, label),
  );
}

/**
 * @param {number} id
 * @param {Span} span
 * @param {View} view
 * @returns {SVGElement}
 */
function drawRole(id, span, view) {
  const { x, width, characters } = extent(span, view);
  const [y, half] = [view.y(id), HALF_LINE * view.rem];
  const letter = span.term === null ? '' : span.kind[0].toUpperCase();
  const shorter = span.term === null ? [] : [span.kind, letter].map((it) => `${it} T${span.term}`);
  const label = [span.label, ...shorter, letter].find((text) => text.length <= characters);
  const group = svg(
    'g',
    { class: 'st-role', 'data-kind': span.kind, 'data-lane': id },
    svg('title', {}, span.label),
    svg('rect', { x, width, y: y - half, height: 2 * half, rx: 3 }),
    svg('text', { x: x + 0.4 * view.rem, y }, label),
  );
  if (span.term !== null) group.style.setProperty('--term', termColor(span.term));
  return group;
}

/**
 * An arrow. A lost message ends in a cross, short of its receiver.
 * @param {Flight} flight
 * @param {View} view
 * @returns {SVGElement}
 */
function drawMessage({ message, start, end, is_heartbeat }, view) {
  const [from, to] = [view.y(message.from), view.y(message.to)];
  const margin = Math.sign(to - from) * HALF_LINE * view.rem;
  const [x1, y1, x2] = [view.x(start), from + margin, view.x(end)];
  const y2 = to - margin * (message.is_lost ? 1.9 : 1);
  const size = 0.4 * view.rem;
  const angle = Math.atan2(y2 - y1, x2 - x1);
  /** @type {(turn: number) => string} */
  const barb = (turn) =>
    `${x2 - size * Math.cos(angle + turn)} ${y2 - size * Math.sin(angle + turn)}`;
  const tip = message.is_lost
    ? `M${x2 - size / 2} ${y2 - size / 2}l${size} ${size}m0 ${-size}l${-size} ${size}`
    : `M${barb(0.45)}L${x2} ${y2}L${barb(-0.45)}`;
  const term = message.term === null ? '' : ` T${message.term}`;
  const title = `n${message.from} → n${message.to}: ${message.kind}${term} ${message.text}`;
  return svg(
    'g',
    {
      class: 'st-message',
      'data-family': is_heartbeat ? 'heartbeat' : message.kind.includes('Vote') ? 'vote' : 'data',
      'data-outcome': message.is_lost ? 'lost' : message.is_refusal && 'refusal',
    },
    svg('title', {}, message.is_lost ? `${title} (lost)` : title),
    svg('line', { x1, y1, x2, y2 }),
    svg('path', { d: tip }),
  );
}

/**
 * One mark for all the events of a server in a step: a diamond if one is notable, or else a dot.
 * @param {StepEvent[]} events
 * @param {View} view
 * @returns {SVGElement[]}
 */
function drawEvents(events, view) {
  /** @type {Map<string, StepEvent[]>} */
  const groups = new Map();
  for (const event of events) {
    const key = `${event.step} ${event.server}`;
    groups.set(key, [...(groups.get(key) ?? []), event]);
  }
  return [...groups.values()].map((group) => {
    const { step, server } = group[0];
    const x = view.x(step);
    const y = server === null ? view.top : view.y(server) - HALF_LINE * view.rem;
    const title = svg('title', {}, group.map((event) => event.text).join('\n'));
    const look = { class: 'st-event', 'data-fault': group.some((it) => it.topic === 'fault') };
    const r = 0.27 * view.rem;
    return group.some(isNotable)
      ? svg('path', { ...look, d: `M${x - r} ${y}l${r} ${-r}l${r} ${r}l${-r} ${r}z` }, title)
      : svg('circle', { ...look, cx: x, cy: y, r: r * 0.55 }, title);
  });
}

/**
 * The label moves left of the violation's label if necessary, and is omitted if it does not fit.
 * @param {Recording} recording
 * @param {Outline} outline
 * @param {View} view
 * @returns {SVGElement[]}
 */
function drawMistake({ violation }, { mistake }, view) {
  if (!violation || !mistake || mistake.step < view.first || mistake.step > view.last) return [];
  const [x, label] = [view.x(mistake.step), 'first mistake'];
  const end = Math.min(x, view.x(violation.step) - 4.4 * view.rem) - 0.4 * view.rem;
  const fits = end - label.length * CHARACTER * view.rem >= view.x(view.first);
  return [
    svg(
      'g',
      { class: 'st-mistake' },
      svg('line', { x1: x, x2: x, y1: view.top, y2: view.bottom }),
      fits && svg('text', { x: end, y: 0.75 * view.rem }, label),
    ),
  ];
}

/**
 * @param {Recording} recording
 * @param {View} view
 * @returns {SVGElement[]}
 */
function drawViolation({ violation }, view) {
  if (!violation || violation.step < view.first || violation.step > view.last) return [];
  const x = view.x(violation.step);
  return [
    svg(
      'g',
      { class: 'st-violation' },
      svg('line', { x1: x, x2: x, y1: 0, y2: view.bottom }),
      svg('text', { x: x - 0.4 * view.rem, y: 0.75 * view.rem }, 'violation'),
    ),
  ];
}
