// Merges the events of all servers. A line moves only if its cause is reported after it.

import { causalityOf, inCausalOrder } from './causes.js';

/** @typedef {import('./causes.js').CausalEvent} CausalEvent */
/** @typedef {import('../../shared/types.js').Narration} Narration */
/** @typedef {import('../../shared/types.js').TimelineEvent} TimelineEvent */

export const EVENTS_MAX = 400;
/** Commits, and an isolated server's timeouts, must not push the last election out. */
const ROUTINE_MAX = 150;

export class Timeline {
  /** Rises with each change. */
  version = 0;
  /** By time. @type {(Narration & CausalEvent & {key: string, isRoutine: boolean})[]} */
  #events = [];
  /** The last event of each source. @type {Map<number | undefined, {at: number, text: string}>} */
  #last = new Map();

  /** @returns {(TimelineEvent & {at: number})[]} Oldest first. */
  get events() {
    return inCausalOrder(this.#events).map((event) => ({ ...event, time: formatTime(event.at) }));
  }

  /**
   * @param {Narration} narration
   * @param {number} time By the page's clock.
   * @param {number} [source] The server that reported it. Its events keep their order even if its
   *   clock steps back.
   * @param {number} [voterCount] The voters that the source knows.
   * @returns {void}
   */
  add({ server, topic, text, tag, section }, time, source, voterCount = 1) {
    const last = this.#last.get(source);
    const at = Math.max(time, last?.at ?? time);
    if (source !== undefined) this.#last.set(source, { at, text });
    const isRoutine = topic === 'commit' || text === last?.text;
    this.version += 1;
    const key = `event-${this.version}`;
    const causality = causalityOf(text, voterCount);
    const event = { server, topic, text, tag, section, key, at, isRoutine, source, ...causality };
    this.#events.splice(this.#events.findLastIndex((it) => it.at <= at) + 1, 0, event);
    const routine = this.#events.filter((it) => it.isRoutine);
    if (routine.length > ROUTINE_MAX) this.#events.splice(this.#events.indexOf(routine[0]), 1);
    if (this.#events.length > EVENTS_MAX) this.#events.shift();
  }
}

/**
 * @param {number} at
 * @returns {string} The local time, such as `14:03:07.250`.
 */
function formatTime(at) {
  const date = new Date(at);
  return `${date.toTimeString().slice(0, 8)}.${String(date.getMilliseconds()).padStart(3, '0')}`;
}
