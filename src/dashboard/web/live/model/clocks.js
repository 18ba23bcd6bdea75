// Translates the servers' times into the page's.
//
// A server reads its clock between the page's request and the arrival of the report. That bounds
// the offset of its clock, and a slow reply gives only wide bounds. The error is larger than the
// gaps between the events of an election. Clocks that may agree therefore get exactly the same
// offset, and keep it while they still may. If they may agree with the page's clock too, that
// offset is 0.

const MEASUREMENTS_MAX = 25;
const TOLERANCE_MS = 200;

export class Clocks {
  /** @type {Map<number, {offset: number, measurements: {low: number, high: number}[]}>} */
  #clocks = new Map();

  /**
   * @param {number} id
   * @param {number} serverMs The time in a report.
   * @param {number} askedAt When the page requested it.
   * @param {number} now When it arrived.
   * @returns {number} What to add to that server's times.
   */
  measure(id, serverMs, askedAt, now) {
    const clock = this.#clocks.get(id) ?? { offset: Infinity, measurements: [] };
    this.#clocks.set(id, clock);
    const measurement = { low: askedAt - serverMs, high: now - serverMs };
    clock.measurements = [...clock.measurements, measurement].slice(-MEASUREMENTS_MAX);
    const high = Math.min(...clock.measurements.map((it) => it.high));
    // The bounds cross after a clock has been set.
    const low = Math.min(high, Math.max(...clock.measurements.map((it) => it.low)));
    const agrees = (/** @type {number} */ offset) =>
      low - TOLERANCE_MS <= offset && offset <= high + TOLERANCE_MS;
    if (!agrees(clock.offset)) {
      const others = [...this.#clocks.values()].map(({ offset }) => offset);
      clock.offset = [0, ...others].find(agrees) ?? high;
    }
    if (agrees(0) && clock.offset !== 0) {
      const group = [...this.#clocks.values()].filter(({ offset }) => offset === clock.offset);
      for (const member of group) member.offset = 0;
    }
    return clock.offset;
  }
}
