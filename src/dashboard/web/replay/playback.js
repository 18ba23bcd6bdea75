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
   * @returns {void}
   */
  playTo(goal) {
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
   * @returns {void}
   */
  advance(elapsedMs, stepsPerSecond) {
    if (this.goal === null) {
      const [gap, reach] = [this.step - this.position, elapsedMs / GLIDE_MS];
      this.position = Math.abs(gap) <= reach ? this.step : this.position + Math.sign(gap) * reach;
      return;
    }
    this.position = Math.min(this.position + (elapsedMs / 1000) * stepsPerSecond, this.goal);
    this.step = Math.floor(this.position);
    if (this.step === this.goal) this.goal = null;
  }
}
