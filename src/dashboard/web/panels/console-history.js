// The commands that the arrow keys bring back. They are kept in memory only.

const COMMANDS_MAX = 100;

export class History {
  /** @type {string[]} The oldest first. */
  #commands = [];
  /** Which one is shown. At the end of the list, that is the draft. */
  #position = 0;
  /** What was being typed before the first step back. */
  #draft = '';

  /**
   * Returns to the end of the list.
   * @param {string | null} command The one that was sent, or `null` if it must not be kept.
   * @returns {void}
   */
  add(command) {
    if (command !== null && command !== this.#commands.at(-1)) this.#commands.push(command);
    this.#commands = this.#commands.slice(-COMMANDS_MAX);
    [this.#position, this.#draft] = [this.#commands.length, ''];
  }

  /**
   * @param {-1 | 1} direction
   * @param {string} shown
   * @returns {string} What to show instead.
   */
  step(direction, shown) {
    const position = this.#position + direction;
    if (position < 0 || position > this.#commands.length) return shown;
    if (this.#position === this.#commands.length) this.#draft = shown;
    this.#position = position;
    return this.#commands[position] ?? this.#draft;
  }
}
