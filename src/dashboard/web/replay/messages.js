// Finds the messages that are in flight during some steps, without a search through all of them.

/** @import {Recording, RecordedMessage} from './recording.js' */

/**
 * A message and the steps between which it is drawn. `end` is always after `start`.
 * @typedef {object} Flight
 * @property {RecordedMessage} message
 * @property {string} key
 * @property {number} start
 * @property {number} end
 * @property {boolean} is_heartbeat It is a heartbeat, or an answer to one that reports no mismatch.
 */

/** @typedef {(first: number, last: number) => Flight[]} FlightIndex */

const BUCKET_STEPS = 128;

/**
 * @param {Recording} recording
 * @returns {FlightIndex} The flights that touch the steps from `first` to `last`.
 */
export function indexFlights(recording) {
  /** @type {Flight[][]} */
  const buckets = [];
  const heartbeats = findHeartbeats(recording.messages);
  recording.messages.forEach((message, number) => {
    const start = message.sent_step;
    const end = Math.max(message.ended_step ?? recording.steps.length, start + 1);
    const is_heartbeat = heartbeats.has(message);
    const flight = { message, key: `m${number}`, start, end, is_heartbeat };
    for (let at = bucketOf(start); at <= bucketOf(end); at++) (buckets[at] ??= []).push(flight);
  });
  return (first, last) => {
    const flights = new Set(buckets.slice(bucketOf(first), bucketOf(last) + 1).flat());
    return [...flights].filter((flight) => flight.start <= last && flight.end >= first);
  };
}

/**
 * @param {number} step
 * @returns {number}
 */
function bucketOf(step) {
  return Math.floor(Math.max(step, 0) / BUCKET_STEPS);
}

/**
 * A reply does not say what it answers. It counts as a heartbeat's if it accepts, and reports the
 * same as the reply before it on its link.
 * @param {RecordedMessage[]} messages In the order in which they were sent.
 * @returns {Set<RecordedMessage>}
 */
function findHeartbeats(messages) {
  const heartbeats = new Set(messages.filter((message) => message.kind === 'Heartbeat'));
  /** @type {Map<string, string>} */
  const previous = new Map();
  for (const message of messages) {
    if (message.kind !== 'AppendEntriesReply') continue;
    const [link, report] = [`${message.from}>${message.to}`, `${message.term} ${message.text}`];
    if (!message.is_refusal && previous.get(link) === report) heartbeats.add(message);
    previous.set(link, report);
  }
  return heartbeats;
}
