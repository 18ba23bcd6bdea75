// The geometry of a chart: lines with gaps, a marker for each server, and labels that do not
// overlap. Coordinates are in pixels.

/** @typedef {{timeMs: number, value: number}} Point */

/** Samples are one second apart. A server that has missed one was not running. */
const GAP_MS = 1800;

/** Corners on the unit circle, and the angle of the first one in turns. */
const SHAPES = [[16, 0], [4, 0.125], [3, -0.25], [4, 0], [3, 0.25]];

/**
 * The look of a server's line. It follows the server's place, so it survives a replacement.
 * @param {number} id
 * @returns {{color: string, shape: number, isHollow: boolean}}
 */
export function lineStyle(id) {
  const position = (id + 999) % 1000;
  const isHollow = Math.floor(position / SHAPES.length) % 2 === 1;
  return { color: `var(--term-${(position + 1) % 8})`, shape: position % SHAPES.length, isHollow };
}

/**
 * @param {number} shape
 * @param {number} x
 * @param {number} y
 * @param {number} size
 * @returns {string}
 */
export function markerPath(shape, x, y, size) {
  const [corners, start] = SHAPES[shape];
  const radius = size * (corners > 4 ? 1 : 1.25);
  const points = Array.from({ length: corners }, (_, corner) => {
    const angle = 2 * Math.PI * (start + corner / corners);
    return coordinates(x + radius * Math.cos(angle), y + radius * Math.sin(angle));
  });
  return `M${points.join('L')}Z`;
}

/**
 * @param {number} x
 * @param {number} y
 * @returns {string}
 */
export function coordinates(x, y) {
  return `${x.toFixed(1)} ${y.toFixed(1)}`;
}

/**
 * Splits a line wherever a second has no value. Nothing is drawn across such a gap.
 * @param {Point[]} points
 * @returns {Point[][]}
 */
export function segments(points) {
  /** @type {Point[][]} */
  const all = [];
  points.forEach((point, position) => {
    const stepMs = position === 0 ? Infinity : point.timeMs - points[position - 1].timeMs;
    if (stepMs > GAP_MS || stepMs < 0) all.push([]);
    all[all.length - 1].push(point);
  });
  return all;
}

/**
 * Moves labels apart, keeping their order and staying near the wanted positions.
 * @param {number[]} wanted
 * @param {number} spacing
 * @param {number} top
 * @param {number} bottom
 * @returns {number[]}
 */
export function spread(wanted, spacing, top, bottom) {
  const step = Math.min(spacing, (bottom - top) / Math.max(wanted.length - 1, 1));
  // Labels that are almost level stay in the order of the servers, and so do not keep swapping.
  const levels = wanted.map((y) => Math.round((5 * y) / spacing));
  const order = [...wanted.keys()].sort((a, b) => levels[a] - levels[b] || a - b);
  const placed = [...wanted];
  let free = top;
  for (const label of order) {
    placed[label] = Math.max(wanted[label], free);
    free = placed[label] + step;
  }
  free = bottom;
  for (const label of order.reverse()) {
    placed[label] = Math.min(placed[label], free);
    free = placed[label] - step;
  }
  return placed;
}
