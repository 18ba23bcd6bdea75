// Orders events so that no effect precedes its cause.
//
// The events of an election are a millisecond apart, and no estimate of the servers' clocks is that
// exact. Times therefore order only the events that do not depend on each other. An event depends
// on the earlier events of its server, and on the events whose messages have caused it. The
// sentences of `narration.rs` name those by their terms and indexes.

/** A much later event is no cause: it belongs to another cluster at the same address. */
const CLOCK_ERROR_MS_MAX = 10_000;

/**
 * The start of a sentence, the facts that it establishes, and the fact that has caused it.
 * @type {{pattern: RegExp, facts?: string[], cause?: string, needsMajority?: boolean}[]}
 */
const RULES = [
  { pattern: /^(n\d+) times out, and asks for pre-votes for term (\d+)/, facts: ['$1 asks $2'] },
  {
    pattern: /^(n\d+) starts an election for term (\d+)/,
    facts: ['$1 asks $2', '$1 campaigns $2', 'term $2'],
  },
  { pattern: /^n\d+ sees the higher term (\d+)/, cause: 'term $1' },
  { pattern: /^n\d+ refuses (n\d+) its vote in term (\d+)/, cause: '$1 asks $2' },
  {
    pattern: /^n\d+ votes for (n\d+) in term (\d+)/,
    facts: ['vote for $1 $2'],
    cause: '$1 campaigns $2',
  },
  {
    pattern: /^(n\d+) has a majority, and becomes the leader of term (\d+)/,
    facts: ['$1 leads $2'],
    cause: 'vote for $1 $2',
    needsMajority: true,
  },
  { pattern: /^n\d+ accepts (n\d+) as the leader of term (\d+)/, cause: '$1 leads $2' },
  { pattern: /^n\d+ commits up to index (\d+)/, facts: ['commit $1'] },
  { pattern: /^n\d+ learns that index (\d+) is committed/, cause: 'commit $1' },
  { pattern: /^n\d+ sends (n\d+) its snapshot up to index (\d+)/, facts: ['snapshot $1 $2'] },
  { pattern: /^(n\d+) installs the snapshot up to index (\d+)/, cause: 'snapshot $1 $2' },
];

/**
 * @typedef {object} Causality
 * @property {string[]} facts
 * @property {{fact: string, count: number} | null} cause `count` events must have that fact.
 */

/** @typedef {Causality & {at: number, source: number | undefined}} CausalEvent */

/**
 * @param {string} text
 * @param {number} voterCount
 * @returns {Causality}
 */
export function causalityOf(text, voterCount) {
  for (const { pattern, facts = [], cause, needsMajority } of RULES) {
    const match = pattern.exec(text);
    if (!match) continue;
    const fill = (/** @type {string} */ fact) => match[0].replace(pattern, fact);
    // A candidate has its own vote already.
    const count = needsMajority ? Math.floor(voterCount / 2) : 1;
    return { facts: facts.map(fill), cause: cause ? { fact: fill(cause), count } : null };
  }
  return { facts: [], cause: null };
}

/**
 * An event that has to wait for its cause gets the time of that cause.
 * @template {CausalEvent} Event
 * @param {Event[]} events In the order of their times.
 * @returns {Event[]}
 */
export function inCausalOrder(events) {
  const pending = [...events];
  /** @type {Event[]} */
  const ordered = [];
  /** @type {Map<string, number>} */
  const factCounts = new Map();

  /** @type {(event: Event) => boolean} */
  function isReady(event) {
    const { source, cause, at } = event;
    if (source !== undefined && pending.find((it) => it.source === source) !== event) return false;
    if (!cause || (factCounts.get(cause.fact) ?? 0) >= cause.count) return true;
    // The cause may never be reported, because its server has died.
    return !pending.some((it) => it.at - at < CLOCK_ERROR_MS_MAX && it.facts.includes(cause.fact));
  }

  while (pending.length > 0) {
    const [event] = pending.splice(Math.max(pending.findIndex(isReady), 0), 1);
    for (const fact of event.facts) factCounts.set(fact, (factCounts.get(fact) ?? 0) + 1);
    ordered.push({ ...event, at: Math.max(event.at, ordered.at(-1)?.at ?? event.at) });
  }
  return ordered;
}
