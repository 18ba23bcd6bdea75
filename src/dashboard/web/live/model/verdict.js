// The state of the cluster in one line. It claims only what current reports show.

import { isCut, reachesMajority } from '../../picture/roles.js';
import { PREDICATES } from './server.js';

/** @typedef {import('../../shared/types.js').Frame} Frame */
/** @typedef {import('../../shared/types.js').ServerState} ServerState */

/**
 * @typedef {object} Verdict
 * @property {'ok' | 'warn' | 'danger'} level
 * @property {string} text
 * @property {number | null} leader The leader that can reach a majority.
 */

const LIST = new Intl.ListFormat('en-GB');

/**
 * @param {Frame} frame
 * @returns {Verdict}
 */
export function judge(frame) {
  const up = frame.servers.flatMap((it) => (it.condition === 'up' && it.state ? [it.state] : []));
  if (up.length === 0) return { level: 'danger', text: describeSilence(frame), leader: null };
  const claimants = up.filter(({ role }) => role === 'leader').sort((a, b) => b.term - a.term);
  const leader = claimants.find((it) => reachesMajority(frame, it));
  const believers = claimants.filter((it) => it !== leader);
  const [total, cuts] = [frame.servers.length, countCuts(frame)];
  const parts = [
    leader && `n${leader.id} leads term ${leader.term}`,
    ...believers.map(({ id, term }) => `n${id} still believes that it leads term ${term}`),
    claimants.length === 0 && describeVacancy(frame, up),
    total > 1 && `${up.length} of ${total} servers ${up.length === 1 ? 'answers' : 'answer'}`,
    cuts > 0 && (cuts === 1 ? '1 link is cut' : `${cuts} links are cut`),
  ];
  const isWhole = up.length === total && cuts === 0 && believers.length === 0;
  const level = leader ? (isWhole ? 'ok' : 'warn') : 'danger';
  return { level, text: parts.filter(Boolean).join('; '), leader: leader?.id ?? null };
}

/**
 * @param {Frame} frame
 * @returns {number}
 */
function countCuts(frame) {
  const ids = frame.servers.map(({ id }) => id);
  return ids.flatMap((a) => ids.filter((b) => a < b && isCut(frame, a, b))).length;
}

/**
 * @param {Frame} frame
 * @param {ServerState[]} up None of them is a leader.
 * @returns {string}
 */
function describeVacancy(frame, up) {
  const term = Math.max(...up.map((it) => it.term));
  const followed = up.find((it) => it.term === term && it.leader !== null)?.leader;
  const absent = frame.servers.find((it) => it.id === followed && it.condition !== 'up');
  if (absent) return `n${absent.id}, the leader of term ${term}, ${PREDICATES[absent.condition]}`;
  const unseen = frame.servers.filter((it) => ['unreachable', 'stale'].includes(it.condition));
  const head = unseen.length > frame.servers.length / 2 ? 'No leader answers' : 'No leader';
  const electable = up.filter((it) => reachesMajority(frame, it));
  if (electable.length === 0) return `${head}: ${names(up)} cannot reach a majority`;
  const candidates = electable.filter(({ role }) => role !== 'follower');
  if (candidates.length === 0) return `${head}: waiting for an election timeout`;
  return `${head}: ${names(candidates)} ${candidates.length === 1 ? 'asks' : 'ask'} for votes`;
}

/**
 * @param {Frame} frame No server is up.
 * @returns {string}
 */
function describeSilence({ servers }) {
  const paused = servers.filter(({ condition }) => condition === 'paused');
  if (paused.length > 0) {
    return `No server makes progress: ${names(paused)} ${paused.length > 1 ? 'are' : 'is'} paused`;
  }
  const isWaiting = servers.length === 0 || servers.some((it) => it.condition !== 'unreachable');
  return isWaiting ? 'Waiting for a current report' : 'No server answers';
}

/**
 * @param {{id: number}[]} servers
 * @returns {string}
 */
function names(servers) {
  return servers.length > 4 ? `${servers.length} servers` : LIST.format(servers.map(name));
}

/**
 * @param {{id: number}} server
 * @returns {string}
 */
function name({ id }) {
  return `n${id}`;
}
