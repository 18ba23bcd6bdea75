// The list of charts: what each one plots, and in which unit.

import { formatBytes, formatCount, formatDuration } from '../shared/format.js';

/** @typedef {import('./charts-sample.js').Sample} Sample */
/** @typedef {'p50' | 'p99'} Percentile */

/**
 * @typedef {object} Unit
 * @property {(value: number) => string} format
 * @property {(value: number) => number} ceiling A round top of the axis, whose half is round too.
 */

/**
 * @typedef {object} Metric
 * @property {string} name
 * @property {string} title
 * @property {string} note
 * @property {string} empty What to say if there is no value to plot.
 * @property {Unit} unit
 * @property {(sample: Sample, percentile: Percentile) => number | null} value
 * @property {(sample: Sample) => number | null} [limit]
 * @property {boolean} [hasTotal] The sum over all servers has a meaning.
 */

/** @type {Unit} */
const COUNT = { format: formatCount, ceiling: (value) => decimalCeiling(Math.max(value, 10)) };

/** @type {Unit} */
const MICROSECONDS = {
  format: (us) => formatDuration(us / 1000),
  ceiling: (us) => decimalCeiling(Math.max(us, 100)),
};

/** @type {Unit} */
const BYTES = {
  format: formatBytes,
  ceiling: (bytes) => 2 ** Math.ceil(Math.log2(Math.max(bytes, 1024))),
};

const RATE_NOTE = 'per second, by the server that the client uses';
const WRITES_NOTE = 'and all scripts and transactions, per second';
const LAG_NOTE = 'entries that the slowest peer surely lacks';

/** @type {Metric[]} */
export const METRICS = [
  { ...count('writes_per_s', 'Writes', WRITES_NOTE), hasTotal: true },
  { ...count('reads_per_s', 'Reads', RATE_NOTE), hasTotal: true },
  { ...latency('request', 'Request latency', 'No reads or writes'), note: 'inside the server' },
  latency('commit', 'Commit latency', 'No commits'),
  latency('fsync', 'Fsync latency', 'No writes to a disk'),
  { ...count('replication_lag', 'Replication lag', LAG_NOTE), empty: 'No leader' },
  count('apply_lag', 'Apply lag', 'entries'),
  { ...size('store_bytes', 'Store memory'), limit: (sample) => sample.store_limit_bytes },
  size('process_bytes', 'Process memory'),
  { ...size('disk_bytes', 'Disk'), limit: (sample) => sample.disk_limit_bytes },
];

/**
 * @param {keyof Sample} name
 * @param {string} title
 * @param {string} note
 * @returns {Metric}
 */
function count(name, title, note) {
  return { name, title, note, empty: 'No samples', unit: COUNT, value: (sample) => sample[name] };
}

/**
 * @param {keyof Sample} name
 * @param {string} title
 * @returns {Metric}
 */
function size(name, title) {
  return { ...count(name, title, ''), unit: BYTES };
}

/**
 * @param {'request' | 'commit' | 'fsync'} name
 * @param {string} title
 * @param {string} empty
 * @returns {Metric}
 */
function latency(name, title, empty) {
  /** @type {Metric['value']} */
  const value = (sample, percentile) => sample[`${name}_${percentile}_us`];
  return { name, title, note: '', empty, unit: MICROSECONDS, value };
}

/**
 * @param {Metric} metric
 * @returns {boolean}
 */
export function isLatency(metric) {
  return metric.unit === MICROSECONDS;
}

/**
 * @param {number} value
 * @returns {number}
 */
function decimalCeiling(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * ([1, 2, 3, 4, 6, 8].find((step) => step * power >= value) ?? 10);
}
