// The card with the space-time diagram: which steps are in view, the cursor, zooming and clicks.
//
// Only the steps in view are drawn, and only when the view changes, so the cost of a frame does not
// depend on the length of the recording.

import { html, setAttributes, svg } from '../shared/dom.js';
import { draw } from './drawing.js';
import { placeOf } from './history.js';

/** @import {View} from './drawing.js' */
/** @import {FlightIndex} from './messages.js' */
/** @import {Outline} from './outline.js' */
/** @import {Recording} from './recording.js' */

/** How many steps are in view: at first, at least and at most. */
const STEPS_IN_VIEW = { initial: 120, min: 10, max: 1000 };
/** The part of the view at either side that the cursor enters only at the ends of the run. */
const MARGIN = 0.08;
/** The space for the servers' names, in rem. */
const GUTTER = 1.7;

/**
 * The first step in view. The view stays where it is until the cursor nears its edge.
 * @param {number} first The first step in view so far.
 * @param {number} count The number of steps in view.
 * @param {number} position The cursor.
 * @param {number} total The number of steps in the recording.
 * @returns {number}
 */
export function scrollTo(first, count, position, total) {
  const place = (position - first) / count;
  const wanted = place < MARGIN || place > 1 - MARGIN ? Math.round(position - count / 2) : first;
  const end = total <= count ? 0 : total - Math.floor(count * (1 - MARGIN));
  return Math.max(Math.min(wanted, end), 0);
}

/**
 * @param {Recording} recording
 * @param {Outline} outline
 * @param {FlightIndex} flights
 * @param {{seek(step: number): void, toggleHeartbeats(): void}} actions
 * @returns {{element: HTMLElement, render(position: number, showsHeartbeats: boolean): void,
 *   zoom(factor: number): void, destroy(): void}}
 */
export function createDiagram(recording, outline, flights, actions) {
  const [total, places] = [recording.steps.length, [...outline.roles.keys()]];
  const [back, front] = [svg('g'), svg('g')];
  const future = svg('rect', { class: 'st-future', width: '100%' });
  const cursor = svg('line', { class: 'st-cursor' });
  const names = svg('g', { class: 'st-names' });
  const label = 'Space-time diagram. The timeline lists the same events as text.';
  const layers = [back, future, front, cursor, names];
  const picture = svg('svg', { role: 'img', 'aria-label': label }, ...layers);
  const area = html('div', { class: 'st-area' }, picture);
  const { header, heartbeats } = createHeader(actions.toggleHeartbeats, zoom);

  let [first, count] = [0, Math.max(Math.min(STEPS_IN_VIEW.initial, total), STEPS_IN_VIEW.min)];
  let shown = { position: 0, showsHeartbeats: true };
  /** @type {View | null} Null if the drawing is out of date. */
  let view = null;

  /** @type {(position: number, showsHeartbeats: boolean) => void} */
  function render(position, showsHeartbeats) {
    first = scrollTo(first, count, position, total);
    if (view?.first !== first || showsHeartbeats !== shown.showsHeartbeats) {
      view = measure(area, places, first, count);
      const all = flights(view.first, view.last);
      const visible = all.filter((flight) => showsHeartbeats || !flight.is_heartbeat);
      const drawing = draw(recording, outline, visible, view);
      back.replaceChildren(...drawing.back);
      front.replaceChildren(...drawing.front);
      names.replaceChildren(...drawNames(places, view));
      heartbeats.checked = showsHeartbeats;
    }
    shown = { position, showsHeartbeats };
    const x = view.x(position);
    setAttributes(cursor, { x1: x, x2: x, y1: view.top / 2, y2: view.bottom });
    setAttributes(future, { x, y: view.top, height: view.bottom - view.top });
  }

  /** @type {(factor: number) => void} */
  function zoom(factor) {
    const widest = Math.min(STEPS_IN_VIEW.max, total);
    count = Math.max(Math.min(Math.round(count / factor), widest), STEPS_IN_VIEW.min);
    first = Math.round(shown.position - count / 2);
    redraw();
  }

  /** @returns {void} */
  function redraw() {
    view = null;
    render(shown.position, shown.showsHeartbeats);
  }

  picture.addEventListener('click', (event) => {
    const x = event.clientX - picture.getBoundingClientRect().left;
    if (view) actions.seek((x - view.x(0)) / (view.x(1) - view.x(0)));
  });
  const observer = new ResizeObserver(redraw);
  observer.observe(area);
  const element = html('section', { class: 'card space-time' }, header, area);
  return { element, render, zoom, destroy: () => observer.disconnect() };
}

/**
 * @param {() => void} toggleHeartbeats
 * @param {(factor: number) => void} zoom
 * @returns {{header: HTMLElement, heartbeats: HTMLInputElement}}
 */
function createHeader(toggleHeartbeats, zoom) {
  const heartbeats = html('input', { type: 'checkbox', 'aria-keyshortcuts': 'H' });
  heartbeats.addEventListener('change', toggleHeartbeats);
  /** @type {(text: string, name: string, factor: number) => HTMLElement} */
  const zoomButton = (text, name, factor) => {
    const button = html('button', { type: 'button', 'aria-label': name, title: name }, text);
    button.addEventListener('click', () => zoom(factor));
    return button;
  };
  const header = html(
    'header',
    {},
    html('h2', {}, 'Space-time diagram'),
    createLegend(),
    html('label', {}, heartbeats, 'Heartbeats'),
    zoomButton('−', 'Zoom out', 0.5),
    zoomButton('+', 'Zoom in', 2),
  );
  return { header, heartbeats };
}

/** @returns {HTMLElement} */
function createLegend() {
  const arrow = 'M17 2l5 3l-5 3';
  /** @type {(text: string, look: Record<string, string>, tip: string) => HTMLElement} */
  const item = (text, look, tip) => {
    const line = svg('line', { x1: 0, y1: 5, x2: 20, y2: 5 });
    const sample = svg('g', { class: 'st-message', ...look }, line, svg('path', { d: tip }));
    return html('span', {}, svg('svg', { viewBox: '0 0 24 10' }, sample), text);
  };
  return html(
    'div',
    { class: 'st-legend', 'aria-hidden': 'true' },
    item('election', { 'data-family': 'vote' }, arrow),
    item('data', { 'data-family': 'data' }, arrow),
    item('refusal', { 'data-outcome': 'refusal' }, arrow),
    item('lost', { 'data-outcome': 'lost' }, 'M17 2l6 6m0 -6l-6 6'),
  );
}

/**
 * @param {HTMLElement} area
 * @param {number[]} places
 * @param {number} first
 * @param {number} count
 * @returns {View}
 */
function measure(area, places, first, count) {
  const rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
  const [left, top] = [(GUTTER + 0.4) * rem, 0.9 * rem];
  const bottom = Math.max(area.clientHeight - rem, top);
  const stepWidth = Math.max(area.clientWidth - left, 1) / count;
  // The outer lines lie near the edges, which leaves the most space for the arrows.
  const inset = 0.65 * rem;
  const gap = (bottom - top - 2 * inset) / Math.max(places.length - 1, 1);
  return {
    first,
    last: first + count,
    rem,
    top,
    bottom,
    x: (step) => left + (step - first) * stepWidth,
    y: (id) => top + inset + (places.length > 1 ? places.indexOf(placeOf(id)) : 0.5) * gap,
  };
}

/**
 * The servers' names, on a background that covers the arrows from earlier steps.
 * @param {number[]} ids
 * @param {View} view
 * @returns {SVGElement[]}
 */
function drawNames(ids, view) {
  const x = (GUTTER - 0.2) * view.rem;
  return [
    svg('rect', { width: GUTTER * view.rem, height: '100%' }),
    ...ids.map((id) => svg('text', { x, y: view.y(id) }, `n${id}`)),
  ];
}
