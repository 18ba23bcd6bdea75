// Folds each run of entries that only advance the time into one column, which all rows share. The
// entries with which a new cluster sets itself up are such a run too.
//
// A *position* counts like an index, except that all entries of a fold have the same position.

/** @import {EntrySummary, ServerState} from '../../shared/types.js' */

/** @typedef {{first: number, last: number}} Fold */

/** The rows are sampled separately, so a healthy server may seem to be this far behind. */
const SKEW_ENTRIES = 3;

/**
 * @param {EntrySummary} entry
 * @returns {boolean} No client or operator has asked for it.
 */
export function isInternal({ kind, text }) {
  if (kind === 'no-op' || kind === 'time') return true;
  return text.startsWith('(') && !text.startsWith('(a command of');
}

/**
 * Joins the internal entries after the first no-op. No-ops stay, because they are part of Raft.
 * @param {ServerState} state
 * @returns {ServerState}
 */
export function withSetUpFolded(state) {
  const [noop, ...rest] = state.entries;
  const end = rest.findIndex((entry) => !isInternal(entry) || entry.kind === 'no-op');
  const length = rest.slice(0, end < 0 ? rest.length : end)
    .map(({ kind }) => kind).lastIndexOf('command') + 1;
  if (noop?.index !== 1 || length < 2) return state;
  const text = '(the new cluster records its version, members and limits)';
  /** @type {EntrySummary} */
  const run = { first: 2, index: rest[length - 1].index, kind: 'set-up', text };
  return { ...state, entries: [noop, run, ...rest.slice(length)] };
}

/**
 * @param {ServerState[]} states
 * @returns {Fold[]} In the order of the log.
 */
export function findFolds(states) {
  const head = Math.max(0, ...states.map((state) => state.last_index));
  const cuts = states.flatMap((state) => cutsOf(state, head));
  return mergedRuns(states).flatMap(({ first, last }) => {
    const ends = [...cuts.filter((cut) => first <= cut && cut < last), last].sort((a, b) => a - b);
    return ends.map((end, i) => ({ first: i === 0 ? first : ends[i - 1] + 1, last: end }));
  }).filter(({ first, last }) => first < last);
}

/**
 * @param {ServerState[]} states
 * @returns {Fold[]} The ranges in which any log has time entries.
 */
function mergedRuns(states) {
  const runs = states.flatMap((state) => state.entries)
    .flatMap(({ first, index }) => (typeof first === 'number' ? { first, last: index } : []));
  /** @type {Fold[]} */
  const merged = [];
  for (const run of runs.sort((a, b) => a.first - b.first)) {
    const previous = merged.at(-1);
    if (previous && run.first <= previous.last) previous.last = Math.max(previous.last, run.last);
    else merged.push(run);
  }
  return merged;
}

/**
 * The indexes after which a fold must end, or it would hide how this log differs from the others.
 * @param {ServerState} state
 * @param {number} head
 * @returns {number[]}
 */
function cutsOf({ entries, terms, commit_index, durable_index, last_index }, head) {
  return [
    ...entries.filter(({ kind }) => kind !== 'time' && kind !== 'set-up')
      .flatMap(({ index }) => [index - 1, index]),
    ...terms.map(({ first }) => first - 1),
    ...[commit_index, durable_index, last_index].filter((index) => index < head - SKEW_ENTRIES),
  ];
}

/**
 * @param {Fold[]} folds
 * @param {number} index
 * @returns {number}
 */
export function positionOf(folds, index) {
  let position = index;
  for (const { first, last } of folds) position -= Math.max(0, Math.min(index, last) - first);
  return position;
}

/**
 * @param {Fold[]} folds
 * @param {number} position
 * @returns {number}
 */
export function lastIndexAt(folds, position) {
  let index = position;
  for (const { first, last } of folds) if (index >= first) index += last - first;
  return index;
}
