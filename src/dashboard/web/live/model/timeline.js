// Merges the events of all servers. A line never changes its place relative to another.

/** @typedef {import('../../shared/types.js').Narration} Narration */
/** @typedef {import('../../shared/types.js').TimelineEvent} TimelineEvent */

export const EVENTS_MAX = 400;
/** Commits are frequent, and must not push the last election out of the timeline. */
const COMMITS_MAX = 150;

export class Timeline {
  /** Rises with each change. */
  version = 0;
  /** @type {(TimelineEvent & {at: number})[]} */
  #events = [];
  /** @type {Map<number, number>} */
  #lastAt = new Map();

  /** @returns {(TimelineEvent & {at: number})[]} Oldest first. */
  get events() {
    return [...this.#events];
  }

  /**
   * @param {Narration} narration
   * @param {number} time By the page's clock.
   * @param {number} [source] The server that reported it. Its events keep their order even if its
   *   clock steps back.
   * @returns {void}
   */
  add({ server, topic, text, tag, section }, time, source) {
    const at = source === undefined ? time : Math.max(time, this.#lastAt.get(source) ?? time);
    if (source !== undefined) this.#lastAt.set(source, at);
    this.version += 1;
    const key = `event-${this.version}`;
    const event = { server, topic, text, tag, section, key, at, time: formatTime(at) };
    this.#events.splice(this.#events.findLastIndex((it) => it.at <= at) + 1, 0, event);
    const commits = this.#events.filter((it) => it.topic === 'commit');
    if (commits.length > COMMITS_MAX) this.#events.splice(this.#events.indexOf(commits[0]), 1);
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
