// Formats numbers for people. The result does not depend on the browser's locale.

const WHOLE = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const BYTE_UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
const UNKNOWN = '–';

/**
 * A whole number with all its digits: `12,345`.
 * @param {number} count
 * @returns {string}
 */
export function formatCount(count) {
  return Number.isFinite(count) ? WHOLE.format(count) : UNKNOWN;
}

/**
 * `512 B`, `1.5 KiB`, `120 MiB`.
 * @param {number} bytes
 * @returns {string}
 */
export function formatBytes(bytes) {
  if (!Number.isFinite(bytes)) return UNKNOWN;
  let [value, unit] = [bytes, 0];
  while (Math.round(value) >= 1024 && unit < BYTE_UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${round(value)} ${BYTE_UNITS[unit]}`;
}

/**
 * `250 µs`, `1.5 ms`, `12 s`, `3 min 5 s`, `2 h 10 min`.
 * @param {number} ms
 * @returns {string}
 */
export function formatDuration(ms) {
  if (!Number.isFinite(ms)) return UNKNOWN;
  if (ms <= 0) return '0 ms';
  if (ms < 0.9995) return `${round(ms * 1000)} µs`;
  if (ms < 999.5) return `${round(ms)} ms`;
  if (ms < 59_500) return `${round(ms / 1000)} s`;
  const seconds = Math.round(ms / 1000);
  const [whole, unit, part, partUnit] = seconds < 3600
    ? [Math.floor(seconds / 60), 'min', seconds % 60, 's']
    : [Math.floor(seconds / 3600), 'h', Math.floor(seconds / 60) % 60, 'min'];
  return part === 0 ? `${whole} ${unit}` : `${whole} ${unit} ${part} ${partUnit}`;
}

/**
 * Keeps one decimal below 10, and none from there on.
 * @param {number} value
 * @returns {number}
 */
function round(value) {
  return Math.abs(value) < 10 ? Math.round(value * 10) / 10 : Math.round(value);
}
