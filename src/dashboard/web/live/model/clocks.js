// Translates the servers' times into the page's.
//
// A report is older than its arrival, so the smallest recent difference between the two clocks is
// the best estimate. Its error is larger than the gaps between the events of an election. Clocks
// that seem to agree therefore get exactly the same offset, and keep it while they still agree.
// If they agree with the page's clock too, that offset is 0.

const MEASUREMENTS_MAX = 25;
const TOLERANCE_MS = 200;

export class Clocks {
  /** @type {Map<number, {offset: number, measurements: number[]}>} */
  #clocks = new Map();

  /**
   * @param {number} id
   * @param {number} serverMs The time in a report.
   * @param {number} now When it arrived.
   * @returns {number} What to add to that server's times.
   */
  measure(id, serverMs, now) {
    const clock = this.#clocks.get(id) ?? { offset: Infinity, measurements: [] };
    this.#clocks.set(id, clock);
    clock.measurements = [...clock.measurements, now - serverMs].slice(-MEASUREMENTS_MAX);
    const estimate = Math.min(...clock.measurements);
    const agrees = (/** @type {number} */ offset) => Math.abs(offset - estimate) <= TOLERANCE_MS;
    if (!agrees(clock.offset)) {
      const others = [...this.#clocks.values()].map(({ offset }) => offset);
      clock.offset = others.find(agrees) ?? estimate;
    }
    if (Math.abs(estimate) <= TOLERANCE_MS && clock.offset !== 0) {
      const group = [...this.#clocks.values()].filter(({ offset }) => offset === clock.offset);
      for (const member of group) member.offset = 0;
    }
    return clock.offset;
  }
}
