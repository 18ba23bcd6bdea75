// Where the servers and their links lie. A unit is a sixteenth of a rem, unless the ring must
// shrink to fit or has space to grow.

export const SERVER_RADIUS = 50;
/** Includes the election timer. */
export const OUTER_RADIUS = 60;
export const MARKER_RADIUS = 12;

const CAPTION_HEIGHT = 40;
const CAPTION_HALF_WIDTH = 76;
const ZOOM_MAX = 1.25;

/** @typedef {{x: number, y: number}} Point */

/** @typedef {Point & {width: number, height: number}} Box Its point is its middle. */

/**
 * @typedef {object} Ring
 * @property {number} width The origin is in the middle.
 * @property {number} height
 * @property {Point[]} points
 */

/**
 * Spreads servers clockwise over an ellipse that is large enough for messages between neighbours.
 * @param {number} count
 * @param {number} width_rem
 * @param {number} height_rem
 * @returns {Ring}
 */
export function layOutRing(count, width_rem, height_rem) {
  const angles = Array.from({ length: count }, (_, i) => angleOf(i, count));
  const [xs, ys] = [angles.map(Math.sin), angles.map((angle) => -Math.cos(angle))];
  const [spanX, spanY] = [xs, ys].map((it) => Math.max(0, Math.max(...it) - Math.min(...it)));
  const [marginX, marginY] = [2 * CAPTION_HALF_WIDTH, 2 * (OUTER_RADIUS + CAPTION_HEIGHT)];

  /** @type {(radius: number) => number} */
  const zoomToFit = (radius) => Math.min(
    (16 * width_rem) / (marginX + spanX * radius * 1.15),
    (16 * height_rem) / (marginY + spanY * radius * 0.85));
  // Text shrinks only once the links are short, and grows only once they are long.
  const radiusMin = Math.max(140, 29 * count);
  const zoom = Math.min(ZOOM_MAX, zoomToFit(radiusMin), Math.max(0.95, zoomToFit(1.3 * radiusMin)));
  const [width, height] = [(16 * width_rem) / zoom, (16 * height_rem) / zoom];
  const fitX = (width - marginX) / Math.max(spanX, 1);
  const fitY = (height - marginY) / Math.max(spanY, 1);
  const radiusX = Math.min(fitX, Math.max(fitY, radiusMin) * 1.5);
  const radiusY = Math.min(fitY, fitX);
  const middleY = Math.min(...ys) + spanY / 2;
  const points = xs.map((x, i) => ({
    x: Math.round(x * radiusX),
    y: Math.round((ys[i] - middleY) * radiusY),
  }));
  return { width, height, points };
}

/**
 * An odd ring has a server at the top, and an even one a link.
 * @param {number} position
 * @param {number} count
 * @returns {number} Clockwise from the top.
 */
function angleOf(position, count) {
  const angle = (2 * Math.PI * (position - (count % 2 === 0 ? 0.5 : 0))) / count;
  // On a wide ellipse, equal angles would crowd the servers at its sides.
  return count > 4 ? angle - 0.06 * Math.sin(2 * angle) : angle;
}

/**
 * A point on the way from the edge of one server to the edge of another.
 * @param {Point} from
 * @param {Point} to
 * @param {number} fraction
 * @param {number} [offset] To the right of the direction of travel.
 * @returns {Point}
 */
export function along(from, to, fraction, offset = 0) {
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const distance = OUTER_RADIUS + fraction * (length - 2 * OUTER_RADIUS);
  return { x: from.x + dx * distance - dy * offset, y: from.y + dy * distance + dx * offset };
}

/**
 * Where a link has its marker: near its middle, and not on a server that the link passes.
 * @param {Point} from
 * @param {Point} to
 * @param {Point[]} servers
 * @returns {Point}
 */
export function markerPoint(from, to, servers) {
  // Links between opposite servers all cross in the middle.
  const isDiameter = Math.hypot(from.x + to.x, from.y + to.y) < 4 && from.y !== to.y;
  const others = servers.filter((it) => it !== from && it !== to);
  const points = [isDiameter ? 0.36 : 0.5, 0.3, 0.2, 0.1].map((it) => along(from, to, it));
  return points.find(({ x, y }) => others.every((it) =>
    Math.hypot(x - it.x, y - it.y) > OUTER_RADIUS + MARKER_RADIUS)) ?? points[0];
}

/**
 * @param {Box} a
 * @param {Box} b
 * @returns {boolean}
 */
export function overlap(a, b) {
  return 2 * Math.abs(a.x - b.x) < a.width + b.width
    && 2 * Math.abs(a.y - b.y) < a.height + b.height;
}

/**
 * @param {Box} box
 * @param {Point} server
 * @returns {boolean} The box covers some of the server's disc.
 */
export function covers({ x, y, width, height }, server) {
  const [dx, dy] = [Math.abs(x - server.x) - width / 2, Math.abs(y - server.y) - height / 2];
  return Math.hypot(Math.max(dx, 0), Math.max(dy, 0)) < OUTER_RADIUS - 2;
}

/**
 * @param {Point} point
 * @returns {string} An SVG transform.
 */
export function translate({ x, y }) {
  return `translate(${x.toFixed(1)} ${y.toFixed(1)})`;
}
