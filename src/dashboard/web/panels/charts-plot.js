// One chart: its axes, a line for each server, and at the end of each line the server's value.

import { html, setAttributes, setText, svg } from '../shared/dom.js';
import { coordinates, lineStyle, markerPath, segments, spread } from './charts-lines.js';
import { isLatency } from './charts-metrics.js';

/** @typedef {import('./charts-lines.js').Point} Point */
/** @typedef {import('./charts-metrics.js').Metric} Metric */
/** @typedef {{id: number, samples: import('./charts-sample.js').Sample[]}} Series */
/** @typedef {{id: number, points: Point[], shown: Point | undefined}} Line */

/**
 * What all charts share.
 * @typedef {object} View
 * @property {Series[]} series Only the samples within the range.
 * @property {number} endMs
 * @property {number} rangeMs
 * @property {import('./charts-metrics.js').Percentile} percentile
 * @property {number | null} cursorMs The second that the user points at.
 * @property {number} rem In pixels.
 */

/**
 * @typedef {object} Scale
 * @property {number} left
 * @property {number} right
 * @property {number} top
 * @property {number} bottom
 * @property {number} width Of the whole chart.
 * @property {number} ceiling The value at the top.
 * @property {(timeMs: number) => number} x
 * @property {(value: number) => number} y
 */

/**
 * @typedef {object} Plot
 * @property {HTMLElement} card
 * @property {HTMLElement} area It takes the pointer and the keyboard.
 * @property {(view: View) => void} draw
 * @property {(clientX: number) => number} fractionAt From 0 at the left edge to 1 at the right.
 */

/** A server's latest sample counts as current for this long. */
const CURRENT_MS = 2500;
const MARKERS_PER_LINE = 4;

/**
 * @param {Metric} metric
 * @returns {Plot}
 */
export function createPlot(metric) {
  const note = html('span', { class: 'muted' });
  const picture = svg('svg', { 'aria-hidden': 'true' });
  const slider = { role: 'slider', tabindex: 0, 'aria-label': metric.title, 'aria-valuemax': 0 };
  const area = html('div', { class: 'chart-area', ...slider }, picture);
  const total = html('output', { 'aria-live': 'off' });
  const header = html('header', {}, html('h2', {}, metric.title), note, metric.hasTotal && total);
  const card = html('section', { class: 'card chart', 'data-chart': metric.name }, header, area);
  let [left, right] = [0, 1];

  /** @type {Plot['draw']} */
  function draw(view) {
    const lines = view.series.map((it) => lineOf(it, metric, view));
    const drawn = lines.filter((line) => line.points.length > 0);
    const limit = lowestLimit(metric, view.series);
    setText(note, noteText(metric, view, limit));
    const sum = drawn.reduce((before, line) => before + (line.shown?.value ?? 0), 0);
    setText(total, drawn.some((line) => line.shown) ? `${metric.unit.format(sum)}/s in all` : '');
    const scale = scaleOf(area, metric, view, drawn, limit);
    ({ left, right } = scale);
    const wanted = drawn.map((it) => scale.y(it.points[it.points.length - 1].value));
    const labelYs = spread(wanted, view.rem * 1.1, scale.top, scale.bottom);
    picture.replaceChildren(
      ...axes(metric, view, scale, drawn.length === 0),
      ...(limit <= scale.ceiling ? limitLine(limit, scale, view.rem) : []),
      ...drawn.map((line, position) => lineGroup(line, labelYs[position], metric, view, scale)),
    );
    const agoS = Math.round((view.endMs - (view.cursorMs ?? view.endMs)) / 1000);
    const values = drawn.map((line) => `n${line.id} ${valueText(line, metric)}`).join(', ');
    setAttributes(area, {
      'aria-valuemin': -view.rangeMs / 1000,
      'aria-valuenow': -agoS,
      'aria-valuetext': `${agoS === 0 ? 'now' : `${agoS} s ago`}: ${values || metric.empty}`,
    });
  }

  /** @type {Plot['fractionAt']} */
  const fractionAt = (x) => (x - area.getBoundingClientRect().left - left) / (right - left);
  return { card, area, draw, fractionAt };
}

/**
 * @param {Series} series
 * @param {Metric} metric
 * @param {View} view
 * @returns {Line}
 */
function lineOf({ id, samples }, metric, { percentile, cursorMs, endMs }) {
  const points = samples.flatMap((sample) => {
    const value = metric.value(sample, percentile);
    return typeof value === 'number' ? [{ timeMs: sample.time_ms, value }] : [];
  });
  const latestMs = samples.at(-1)?.time_ms ?? 0;
  const shownMs = cursorMs ?? (endMs - latestMs <= CURRENT_MS ? latestMs : endMs);
  return { id, points, shown: points.find((it) => Math.abs(it.timeMs - shownMs) <= 500) };
}

/**
 * @param {Metric} metric
 * @param {Series[]} series
 * @returns {number} Infinity if there is none.
 */
function lowestLimit(metric, series) {
  const latest = series.flatMap((it) => it.samples.slice(-1));
  return Math.min(...latest.map((sample) => metric.limit?.(sample) ?? Infinity));
}

/**
 * @param {Metric} metric
 * @param {View} view
 * @param {number} limit
 * @returns {string}
 */
function noteText(metric, view, limit) {
  if (isLatency(metric)) {
    const percentile = view.percentile === 'p50' ? 'median' : '99th percentile';
    return metric.note ? `${percentile}, ${metric.note}` : percentile;
  }
  return limit < Infinity ? `limit ${metric.unit.format(limit)}` : metric.note;
}

/**
 * @param {Line} line
 * @param {Metric} metric
 * @returns {string}
 */
function valueText({ shown }, metric) {
  return shown ? metric.unit.format(shown.value) : '–';
}

/**
 * The axis reaches up to the limit only when that is near. The lines would otherwise be flat.
 * @param {HTMLElement} area
 * @param {Metric} metric
 * @param {View} view
 * @param {Line[]} lines
 * @param {number} limit
 * @returns {Scale}
 */
function scaleOf(area, metric, { series, endMs, rangeMs, rem }, lines, limit) {
  const highest = Math.max(0, ...lines.map((it) => Math.max(...it.points.map((p) => p.value))));
  const ceiling = metric.unit.ceiling(limit <= 4 * highest ? Math.max(limit, highest) : highest);
  const digits = Math.max(1, ...series.map((it) => String(it.id).length));
  const [width, top, bottom] = [area.clientWidth, 0.6 * rem, area.clientHeight - 1.35 * rem];
  const [left, right] = [3.3 * rem, width - (6 + 0.5 * digits) * rem];
  return {
    ...{ left, right, top, bottom, width, ceiling },
    x: (timeMs) => right - ((endMs - timeMs) / rangeMs) * (right - left),
    y: (value) => bottom - (value / ceiling) * (bottom - top),
  };
}

/**
 * @param {Metric} metric
 * @param {View} view
 * @param {Scale} scale
 * @param {boolean} isEmpty
 * @returns {SVGElement[]}
 */
function axes(metric, { rangeMs, cursorMs, rem }, scale, isEmpty) {
  const { left, right, top, bottom, ceiling } = scale;
  const below = bottom + 0.9 * rem;
  const parts = (isEmpty ? [0] : [0, ceiling / 2, ceiling]).flatMap((value) => {
    const y = Math.round(scale.y(value)) + 0.5;
    const rule = svg('path', { class: value ? 'grid' : 'axis', d: `M${left} ${y}H${right}` });
    return [rule, text(left - 0.45 * rem, y, 'end', value ? metric.unit.format(value) : '0')];
  });
  if (isEmpty) parts.push(text((left + right) / 2, (top + bottom) / 2, 'middle', metric.empty));
  if (cursorMs === null) {
    const start = text(left, below, 'start', `${rangeMs / 60_000} min ago`);
    return [...parts, start, text(right, below, 'end', 'now')];
  }
  const x = scale.x(cursorMs);
  const clock = text(x, below, 'middle', new Date(cursorMs).toLocaleTimeString('en-GB'));
  setAttributes(clock, { class: 'clock' });
  return [...parts, svg('path', { class: 'cursor', d: `M${x} ${top}V${bottom}` }), clock];
}

/**
 * @param {number} limit
 * @param {Scale} scale
 * @param {number} rem
 * @returns {SVGElement[]}
 */
function limitLine(limit, { left, right, y }, rem) {
  const rule = svg('path', { class: 'limit', d: `M${left} ${y(limit)}H${right}` });
  return [rule, text(left + 0.3 * rem, y(limit) + 0.7 * rem, 'start', 'limit')];
}

/**
 * @param {Line} line
 * @param {number} labelY
 * @param {Metric} metric
 * @param {View} view
 * @param {Scale} scale
 * @returns {SVGElement}
 */
function lineGroup(line, labelY, metric, view, scale) {
  const { color, shape, isHollow } = lineStyle(line.id);
  const { rem } = view;
  /** @type {(point: Point) => [number, number]} */
  const at = (point) => [scale.x(point.timeMs), scale.y(point.value)];
  const parts = segments(line.points);
  const path = parts.map((part) => `M${part.map((it) => coordinates(...at(it))).join('L')}`);
  const marked = parts.flatMap((part) => markedPoints(part, line.id, view));
  const markers = marked.map((it) => markerPath(shape, ...at(it), 0.17 * rem));
  if (line.shown) markers.push(markerPath(shape, ...at(line.shown), 0.22 * rem));
  markers.push(markerPath(shape, scale.right + 0.85 * rem, labelY, 0.24 * rem));
  const name = text(scale.right + 1.4 * rem, labelY, 'start', `n${line.id}`);
  const value = text(scale.width, labelY, 'end', valueText(line, metric));
  setAttributes(name, { class: 'name' });
  setAttributes(value, { class: 'value' });
  const group = svg(
    'g',
    { 'data-series': line.id },
    svg('path', { class: 'line', d: path.join('') }),
    svg('path', { class: isHollow ? 'marker hollow' : 'marker', d: markers.join('') }),
    name,
    value,
  );
  group.style.setProperty('color', color);
  return group;
}

/**
 * A lone point, or a few points at regular times. Each server has other times, so that all stay
 * visible where their lines coincide.
 * @param {Point[]} part
 * @param {number} id
 * @param {View} view
 * @returns {Point[]}
 */
function markedPoints(part, id, { series, rangeMs }) {
  if (part.length === 1) return part;
  const phase = series.findIndex((it) => it.id === id) / series.length;
  const periods = part.map((it) => Math.floor((it.timeMs * MARKERS_PER_LINE) / rangeMs + phase));
  return part.filter((_, position) => periods[position] > periods[position - 1]);
}

/**
 * @param {number} x
 * @param {number} y
 * @param {'start' | 'middle' | 'end'} anchor
 * @param {string} words
 * @returns {SVGElement}
 */
function text(x, y, anchor, words) {
  return svg('text', { x, y, 'text-anchor': anchor }, words);
}
