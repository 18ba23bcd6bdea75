// The operator's view: a grid of charts that share a time range and a cursor.

import { html, setAttributes } from '../shared/dom.js';
import { METRICS } from './charts-metrics.js';
import { createPlot } from './charts-plot.js';

/** @typedef {import('./charts-sample.js').Sample} Sample */
/** @typedef {import('./charts-plot.js').Series} Series */
/** @typedef {import('./charts-plot.js').Plot} Plot */
/** @typedef {import('./charts-plot.js').View} View */

/** The right edge waits this long for a sample before it moves on without one. */
const SAMPLE_DELAY_MS = 2000;
const HINT = 'Point at a chart, or focus it and press ← or →, to read earlier values.';

/** @type {[string, number][]} */
const RANGES = [['1 min', 60_000], ['5 min', 300_000], ['10 min', 600_000]];

/** @type {[string, View['percentile']][]} */
const PERCENTILES = [['Median', 'p50'], ['99th percentile', 'p99']];

/** @type {Record<string, number | undefined>} */
const KEY_STEPS_MS = {
  ArrowLeft: -1000,
  ArrowRight: 1000,
  PageDown: -10_000,
  PageUp: 10_000,
  Home: -Infinity,
  End: Infinity,
};

/**
 * `render` draws only if something has changed. Sample times and `nowMs` are of the same clock.
 * @param {HTMLElement} container
 * @returns {{render: (series: Series[], nowMs: number) => void}}
 */
export function createCharts(container) {
  /** @type {View} */
  const view = { series: [], endMs: 0, rangeMs: 60_000, percentile: 'p50', cursorMs: null, rem: 0 };
  const plots = METRICS.map(createPlot);
  const grid = html('div', { class: 'charts-grid' }, ...plots.map((plot) => plot.card));
  let drawnKey = '';

  /** @type {(change?: Partial<View>) => void} */
  const update = (change = {}) => {
    Object.assign(view, change);
    if (grid.clientWidth > 0) draw(plots, view);
  };
  const toolbar = html(
    'div',
    { class: 'charts-toolbar' },
    choice('Range', RANGES, (rangeMs) => update({ rangeMs })),
    choice('Latency', PERCENTILES, (percentile) => update({ percentile })),
    html('span', { class: 'muted charts-hint' }, HINT),
  );
  container.append(html('div', { class: 'charts' }, toolbar, grid));
  for (const plot of plots) followCursor(plot, view, update);
  new ResizeObserver(() => update()).observe(grid);

  return {
    render(series, nowMs) {
      const latestMs = Math.max(0, ...series.map((it) => it.samples.at(-1)?.time_ms ?? 0));
      const endMs = nowMs - latestMs <= SAMPLE_DELAY_MS ? latestMs : nowMs - (nowMs % 1000);
      const sizes = series.map(({ id, samples }) => [id, samples.length, samples.at(-1)?.time_ms]);
      const key = `${endMs} ${sizes}`;
      if (key !== drawnKey) update({ series, endMs });
      drawnKey = key;
    },
  };
}

/**
 * @param {Plot[]} plots
 * @param {View} view
 * @returns {void}
 */
function draw(plots, view) {
  const startMs = view.endMs - view.rangeMs;
  if (view.cursorMs !== null) view.cursorMs = Math.max(view.cursorMs, startMs);
  const series = view.series.map(({ id, samples }) => ({
    id,
    samples: samples.filter((it) => it.time_ms >= startMs - 100 && it.time_ms <= view.endMs + 500),
  }));
  const rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
  for (const plot of plots) plot.draw({ ...view, series, rem });
}

/**
 * Lets the pointer and the keyboard move the cursor, which then stays on its second.
 * @param {Plot} plot
 * @param {View} view
 * @param {(change: Partial<View>) => void} update
 * @returns {void}
 */
function followCursor({ area, fractionAt }, view, update) {
  /** @type {(cursorMs: number | null) => void} */
  const move = (cursorMs) => {
    if (cursorMs !== view.cursorMs) update({ cursorMs });
  };
  /** @type {(agoMs: number) => void} */
  const moveBack = (agoMs) => {
    const seconds = Math.round(Math.min(agoMs, view.rangeMs) / 1000);
    move(seconds > 0 ? view.endMs - seconds * 1000 : null);
  };
  /** @type {(event: PointerEvent) => void} */
  const point = (event) => moveBack((1 - fractionAt(event.clientX)) * view.rangeMs);
  area.addEventListener('pointerdown', point);
  area.addEventListener('pointermove', point);
  area.addEventListener('pointerleave', () => move(null));
  area.addEventListener('blur', () => move(null));
  area.addEventListener('keydown', (event) => {
    const stepMs = event.key === 'Escape' ? Infinity : KEY_STEPS_MS[event.key];
    if (stepMs === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    moveBack(view.endMs - (view.cursorMs ?? view.endMs) - stepMs);
  });
}

/**
 * Buttons of which one is pressed, at the start the first.
 * @template T
 * @param {string} label
 * @param {[string, T][]} options
 * @param {(value: T) => void} onChoose
 * @returns {HTMLElement}
 */
function choice(label, options, onChoose) {
  const buttons = options.map(([name, value], position) => {
    const button = html('button', { type: 'button', 'aria-pressed': `${position === 0}` }, name);
    button.addEventListener('click', () => {
      for (const other of buttons) setAttributes(other, { 'aria-pressed': `${other === button}` });
      onChoose(value);
    });
    return button;
  });
  const caption = html('span', { class: 'muted', 'aria-hidden': 'true' }, label);
  const group = { class: 'charts-choice', role: 'group', 'aria-label': label };
  return html('div', group, caption, ...buttons);
}
