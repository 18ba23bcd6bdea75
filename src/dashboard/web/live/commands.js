// Sends the commands behind the teaching controls, and keeps the last one with its reply.

import { messageOf } from './net/http.js';

/** @typedef {{type: string, text?: string, items?: Reply[]}} Reply */

/**
 * @typedef {object} Exchange
 * @property {number} server
 * @property {string} command
 * @property {'waiting' | 'done' | 'failed'} outcome
 * @property {string} reply
 */

/** A short key, so that an entry's label fits into the picture. */
export const WRITE = 'INCR demo';

export class Commands {
  /** @type {Exchange | null} */
  last = null;
  #connection;
  #onProgress;

  /**
   * @param {import('./net/connection.js').Connection} connection
   * @param {(exchange: Exchange) => void} onProgress Called at the start and at the end of each.
   */
  constructor(connection, onProgress) {
    this.#connection = connection;
    this.#onProgress = onProgress;
  }

  /**
   * Any server passes a fault on to those that it concerns.
   * @param {string} words What follows `FAULT`.
   * @returns {Promise<void>}
   */
  fault(words) {
    return this.send(this.#connection.relayId, `FAULT ${words}`);
  }

  /**
   * @param {number} id
   * @returns {Promise<void>}
   */
  async crash(id) {
    await this.#connection.avoid(id);
    await this.fault(`CRASH ${id}`);
  }

  /**
   * Writes at the leader, or else at the relay, which forwards the write.
   * @param {number | null} leader
   * @returns {Promise<void>}
   */
  async write(leader) {
    const isDirect = leader !== null && (await this.#connection.canReach(leader));
    await this.send(isDirect ? leader : this.#connection.relayId, WRITE);
  }

  /**
   * @param {number} server
   * @param {string} command
   * @returns {Promise<void>}
   */
  async send(server, command) {
    /** @type {Exchange} */
    const exchange = { server, command, outcome: 'waiting', reply: '' };
    this.last = exchange;
    this.#onProgress(exchange);
    try {
      const answer = await this.#connection.post(server, 'api/command', { command });
      const { reply } = /** @type {{reply: Reply}} */ (answer);
      exchange.reply = flatten(reply);
      const hasFailed = reply.type === 'error' || exchange.reply.includes('could not be told');
      exchange.outcome = hasFailed ? 'failed' : 'done';
    } catch (error) {
      Object.assign(exchange, { outcome: 'failed', reply: messageOf(error) });
    }
    this.#onProgress(exchange);
  }
}

/**
 * @param {Reply} reply
 * @returns {string}
 */
function flatten({ text, items }) {
  return items ? items.map(flatten).join('; ') : (text ?? '(nil)');
}
