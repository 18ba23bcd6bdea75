// Where the player is and where it is going. It has no clock: the caller says how much time passed.

/** How long messages take to follow a single step. */
const GLIDE_MS = 220;

export class Playback {
  /** The step whose state is shown. */
  step = 0;
  /** Where the messages are shown. It is within one step of `step`, and equal to it when idle. */
  position = 0;
  /**
   * The step at which playing stops.
   * @type {number | null}
   */
  goal = null;
  /** How long to wait at some steps on the way, in ms. @type {Map<number, number>} */
  #waits = new Map();
  #remainingWaitMs = 0;

  /** @param {number} last The last step of the recording. */
  constructor(last) {
    this.last = last;
  }

  /** @returns {boolean} Whether `advance` has anything to do. */
  get isMoving() {
    return this.goal !== null || this.position !== this.step;
  }

  /**
   * Stops, and goes to the nearest step that exists.
   * @param {number} step
   * @returns {void}
   */
  seek(step) {
    this.goal = null;
    this.step = Math.min(Math.max(Math.round(step), 0), this.last);
    this.position = this.step;
  }

  /**
   * Goes one step forward or back. The state changes at once, and the messages follow.
   * @param {1 | -1} direction
   * @returns {void}
   */
  nudge(direction) {
    const from = this.step;
    this.seek(from + direction);
    this.position = from;
  }

  /**
   * Plays the steps up to a later one.
   * @param {number} goal
   * @param {Map<number, number>} [waits] By step, in order.
   * @returns {void}
   */
  playTo(goal, waits = new Map()) {
    [this.#waits, this.#remainingWaitMs] = [waits, 0];
    this.position = this.step;
    this.goal = goal > this.step ? goal : null;
  }

  /** @returns {void} */
  pause() {
    this.goal = null;
  }

  /**
   * @param {number} elapsedMs
   * @param {number} stepsPerSecond
   * @param {number} [speed] A factor for the steps and for the waits.
   * @returns {void}
   */
  advance(elapsedMs, stepsPerSecond, speed = 1) {
    if (this.goal === null) {
      const [gap, reach] = [this.step - this.position, elapsedMs / GLIDE_MS];
      this.position = Math.abs(gap) <= reach ? this.step : this.position + Math.sign(gap) * reach;
      return;
    }
    this.#remainingWaitMs -= elapsedMs * speed;
    if (this.#remainingWaitMs > 0) return;
    const stop = [...this.#waits.keys()].find((it) => it > this.step) ?? this.goal;
    const reach = this.position + (elapsedMs / 1000) * stepsPerSecond * speed;
    this.position = Math.min(reach, stop, this.goal);
    this.step = Math.floor(this.position);
    if (this.step === stop) this.#remainingWaitMs = this.#waits.get(stop) ?? 0;
    if (this.step === this.goal) this.goal = null;
  }
}
