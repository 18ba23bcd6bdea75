// Gives messages a flight that the eye can follow.
//
// A delayed message, as in slow motion, lands when it really arrives. Any other has arrived long
// before the page learns of it, so it is replayed shortly afterwards, and a reply after its
// request. Messages that would hide each other are left out, so there is never a backlog.

/** @typedef {import('../../shared/types.js').MessageView} MessageView */
/** @typedef {import('../protocol.js').ReportedMessage} ReportedMessage */
/** @typedef {Omit<MessageView, 'progress'> & {start: number, end: number}} Flight */

export const FLIGHTS_MAX = 300;
const FLIGHT_MS = 350;
const AGE_MAX_MS = 1500;

export class Flights {
  /** @type {Flight[]} */
  #flights = [];
  #count = 0;

  /**
   * @param {ReportedMessage} message
   * @param {number} to
   * @param {{sentAt: number, now: number, intervalMs: number}} times By the page's clock. A replay
   *   is late by the interval between two reports, so that the messages keep their rhythm.
   * @returns {void}
   */
  add(message, to, { sentAt, now, intervalMs }) {
    const { from, kind, term, entries, text, is_refusal, is_lost, arrives_in_ms } = message;
    if (sentAt + arrives_in_ms < now - AGE_MAX_MS) return;
    const isReplayed = arrives_in_ms < FLIGHT_MS;
    const wait = isReplayed && kind.endsWith('Reply') ? FLIGHT_MS : 0;
    const delay = isReplayed ? Math.min(intervalMs, AGE_MAX_MS) : 0;
    const start = Math.max(now, sentAt + delay) + wait;
    const end = Math.max(sentAt + arrives_in_ms, start + FLIGHT_MS);

    this.#flights = this.#flights.filter((it) => it.end > now);
    const gap = isReplayed ? FLIGHT_MS : arrives_in_ms / 8;
    const isHidden = this.#flights.some((it) =>
      it.from === from && it.to === to && it.kind === kind && it.term === term &&
      it.is_refusal === is_refusal && it.is_lost === is_lost && Math.abs(it.end - end) < gap);
    if (isHidden || this.#flights.length >= FLIGHTS_MAX) return;
    this.#count += 1;
    const key = `message-${this.#count}`;
    const summary = { kind, term, entries, text, is_refusal };
    this.#flights.push({ ...summary, key, from, to, is_lost, start, end });
  }

  /**
   * @param {number} now
   * @returns {MessageView[]}
   */
  at(now) {
    return this.#flights
      .map((it) => ({ ...it, progress: (now - it.start) / (it.end - it.start) }))
      .filter(({ progress }) => progress >= 0 && progress < 1);
  }
}
