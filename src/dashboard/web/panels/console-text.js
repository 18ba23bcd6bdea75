// The text that the console shows for a command and for its replies.

import { formatBytes, formatCount } from '../shared/format.js';

/**
 * A reply of `POST /api/command`. Binary values arrive quoted and escaped, as in the logs.
 * @typedef {object} Reply
 * @property {'text' | 'integer' | 'nil' | 'error' | 'array'} type
 * @property {string} [text] That of an error starts with its code.
 * @property {Reply[]} [items]
 * @property {number} [omitted] The bytes or items that the server has left out.
 */

/** A longer text would make the page slow to lay out. */
const [LINES_MAX, CHARACTERS_MAX] = [300, 20_000];

/** Where a secret begins. It also matches below EXPLAIN and ACL DRYRUN, and with quoted words. */
const SECRET = /\bSETUSER\b.*?\s["']?[<>#!]|\bAUTH["']?\s/i;
const HAS_SECRETS = /^\W*((EXPLAIN|ACL\W+DRYRUN\s+\S+)\W+)*(ACL|AUTH|HELLO)\b/i;

/**
 * The commands, each cut off where a password or its hash begins.
 * @param {string} commands
 * @returns {string}
 */
export function withoutSecrets(commands) {
  const hide = (/** @type {string} */ line) => {
    const match = HAS_SECRETS.test(line.slice(0, 1000)) && SECRET.exec(line);
    return match ? `${line.slice(0, match.index + match[0].length)}••••` : line;
  };
  return commands.split('\n').map(hide).join('\n');
}

/**
 * @param {string} text
 * @returns {string}
 */
export function shorten(text) {
  const start = text.slice(0, CHARACTERS_MAX).split('\n', LINES_MAX).join('\n');
  const rest = text.length - start.length;
  return rest > 0 ? `${start}… (${formatCount(rest)} more characters)` : text;
}

/**
 * A reply in the manner of redis-cli, which numbers the items of an array.
 * @param {Reply} reply
 * @returns {string[]}
 */
export function replyLines({ type, text = '', items = [], omitted = 0 }) {
  if (type === 'nil') return ['(nil)'];
  if (type === 'integer') return [`(integer) ${text}`];
  if (type !== 'array') return [omitted ? `${text}… (${formatBytes(omitted)} more)` : text];
  const width = String(items.length).length;
  const lines = items.flatMap((item, position) => {
    const number = `${String(position + 1).padStart(width)}) `;
    return replyLines(item).map((line, at) => (at ? ' '.repeat(number.length) : number) + line);
  });
  if (omitted) lines.push(`… (${formatCount(omitted)} more)`);
  return lines.length > 0 ? lines : ['(empty)'];
}

/**
 * The first line of a reply to EXPLAIN, as a sentence.
 * @param {Reply} reply
 * @returns {string}
 */
export function summaryOf({ items }) {
  return items?.[0]?.text?.replace(/:$/, '.') ?? '';
}
