// Turns events into the lines of the timeline: filters them, and merges routine ones.

/** @import {TimelineEvent} from '../../shared/types.js' */

export const LINES_MAX = 200;

/**
 * @typedef {object} Filter
 * @property {string} topic A topic, `all`, or `main`, which leaves out the followers' commits.
 * @property {number | null} server
 */

/**
 * @typedef {object} Line
 * @property {string} key That of its first event, so that it stays the same as the line grows.
 * @property {TimelineEvent} event The latest of its events.
 * @property {number} count
 * @property {'past' | 'current' | 'future'} when
 */

/**
 * @param {TimelineEvent[]} events
 * @param {Filter} filter
 * @param {string} [currentKey]
 * @returns {{lines: Line[], earlier: number, later: number}} The numbers count omitted lines.
 */
export function linesOf(events, filter, currentKey) {
  const current = currentKey === undefined
    ? events.length
    : events.findIndex((event) => event.key === currentKey);
  /** @type {Line[]} */
  const lines = [];
  /** @type {Map<string, Line>} The lines since the last event that was not routine. */
  const run = new Map();
  events.forEach((event, position) => {
    if (position === current + 1) run.clear();
    if (!matches(event, filter, position === current)) return;
    const when = position < current ? 'past' : position === current ? 'current' : 'future';
    const kind = filter.topic === 'all' ? null : routineKind(event);
    const earlier = kind === null ? undefined : run.get(kind);
    if (earlier) lines.splice(lines.lastIndexOf(earlier), 1);
    /** @type {Line} */
    const line = { key: earlier?.key ?? event.key, event, count: (earlier?.count ?? 0) + 1, when };
    lines.push(line);
    if (kind === null) run.clear();
    else run.set(kind, line);
  });

  const present = lines.findLastIndex((line) => line.when !== 'future');
  const end = Math.min(lines.length, Math.max(present + LINES_MAX / 2, LINES_MAX));
  const start = Math.max(0, end - LINES_MAX);
  return { lines: lines.slice(start, end), earlier: start, later: lines.length - end };
}

/**
 * @param {TimelineEvent} event
 * @param {Filter} filter
 * @param {boolean} isCurrent
 * @returns {boolean}
 */
function matches(event, { topic, server }, isCurrent) {
  if (server !== null && event.server !== server) return false;
  if (topic === 'main') return event.tag !== 'AE5' || server !== null || isCurrent;
  return topic === 'all' || event.topic === topic;
}

/**
 * Names what repeats for as long as clients write or a server is cut off.
 * @param {TimelineEvent} event
 * @returns {string | null} Equal for events that may share a line.
 */
function routineKind({ server, topic, tag, text }) {
  if (topic === 'commit') return `${server} ${tag}`;
  if (topic === 'snapshot' && text.includes(' saves ')) return `${server} snapshot`;
  return tag === 'F2' || text.includes(' refuses ') ? text : null;
}
