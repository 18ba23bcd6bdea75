// What the servers' states say when read together: who leads, who is a member, who has which votes.

import { formatDuration } from '../shared/format.js';

/** @import {Condition, Frame, ServerState, ServerView} from '../shared/types.js' */

/**
 * How a server is drawn. Only a server that is up is drawn by its role.
 * @typedef {Exclude<Condition, 'up'> | ServerState['role'] | 'old leader' | 'learner'
 *   | 'non-member'} Status
 */

/** A leader that has not heard from a follower for so long has no evidence that it is there. */
const SILENCE_TICKS = 30;

/**
 * The leader with the highest term among the servers that are up.
 * @param {ServerView[]} servers
 * @returns {ServerState | null}
 */
export function highestLeader(servers) {
  const leaders = statesOfUp(servers).filter((state) => state.role === 'leader');
  return leaders.sort((a, b) => b.term - a.term)[0] ?? null;
}

/**
 * The same, unless its term is known to be over.
 * @param {ServerView[]} servers
 * @returns {ServerState | null}
 */
export function currentLeader(servers) {
  const leader = highestLeader(servers);
  return leader && !supersedingTerm(leader, servers) ? leader : null;
}

/**
 * @param {ServerView} server
 * @param {ServerView[]} servers
 * @returns {Status}
 */
export function statusOf({ id, condition, state }, servers) {
  if (condition !== 'up' && state && isRemoved(state, servers)) return 'non-member';
  if (condition !== 'up') return condition;
  if (!state) return 'starting';
  if (state.role === 'leader') return supersedingTerm(state, servers) ? 'old leader' : 'leader';
  if (state.role !== 'follower') return state.role;
  const authority = highestLeader(servers) ?? state;
  if (authority.learner === id) return 'learner';
  // A server uses a membership only when that entry is in its own log.
  if (authority.voters.includes(id)) return state.voters.includes(id) ? 'follower' : 'learner';
  return isReadReplica(id, servers) ? 'learner' : 'non-member';
}

/**
 * @param {ServerState} state
 * @param {ServerView[]} servers
 * @returns {boolean} Its own log makes this server a voter, but the leader's does not list it.
 */
function isRemoved({ id, voters }, servers) {
  const leader = currentLeader(servers);
  if (!leader || !voters.includes(id) || leader.voters.includes(id)) return false;
  return leader.followers.every((it) => it.id !== id);
}

/**
 * @param {number} id
 * @param {ServerView[]} servers
 * @returns {boolean} The leader sends this server the log, and is not about to promote it.
 */
function isReadReplica(id, servers) {
  const leader = highestLeader(servers);
  if (!leader || leader.learner === id || leader.voters.includes(id)) return false;
  return leader.followers.some((it) => it.id === id);
}

/**
 * @param {number} id
 * @param {ServerView[]} servers
 * @returns {boolean} There is a leader, and it does not count this server among the voters.
 */
export function isNoVoter(id, servers) {
  return highestLeader(servers)?.voters.includes(id) === false;
}

/**
 * A few words on a server's vote, or on its last known state.
 * @param {ServerView} server
 * @param {ServerView[]} servers
 * @returns {string}
 */
export function detailOf({ id, condition, state, age_ms }, servers) {
  if (!state && isNoVoter(id, servers)) return 'not a voter';
  if (!state) return condition === 'starting' ? '' : 'state unknown';
  if (isRemoved(state, servers)) return condition === 'up' ? 'removed' : `removed, ${condition}`;
  if (condition === 'paused') return `paused as ${state.role}`;
  if (condition !== 'up') {
    const age = formatDuration(Math.floor(age_ms / 1000) * 1000);
    return age_ms < 1000 ? `was ${state.role}` : `was ${state.role} ${age} ago`;
  }
  const laterTerm = state.role === 'leader' && supersedingTerm(state, servers);
  if (laterTerm) return `term ${laterTerm} has begun`;
  // Its vote is that of its old term, and would read as a vote in the coming election.
  if (state.role === 'pre-candidate') return 'asks for pre-votes';
  if (state.role === 'candidate') return tally(votesFor(state, servers), state.voters.length);
  if (isReadReplica(id, servers)) return 'read replica';
  if (state.voted_for === null) return isNoVoter(id, servers) ? 'not a voter' : 'has not voted';
  return state.voted_for === state.id ? 'voted for itself' : `voted for n${state.voted_for}`;
}

/**
 * @param {Frame} frame
 * @param {number} a
 * @param {number} b
 * @returns {boolean} The link is cut in at least one direction.
 */
export function isCut({ links }, a, b) {
  return links.some(({ from, to, is_cut }) =>
    is_cut && ((from === a && to === b) || (from === b && to === a)));
}

/**
 * @param {Frame} frame
 * @param {ServerState} server
 * @returns {boolean}
 */
export function reachesMajority(frame, server) {
  const reached = server.voters.filter((id) => {
    if (id === server.id) return true;
    if (isCut(frame, id, server.id)) return false;
    const other = frame.servers.find((it) => it.id === id);
    if (server.role === 'leader' && other?.state && other.state.term > server.term) return false;
    if (other?.condition === 'up') return true;
    if (other && other.condition !== 'stale' && other.condition !== 'unreachable') return false;
    // The page does not see it, but the leader may.
    return server.followers.some((it) => it.id === id && it.heard_ago_ticks < SILENCE_TICKS);
  });
  return reached.length > server.voters.length / 2;
}

/**
 * The votes that have been cast for a candidate. Some may still be on their way to it.
 * @param {ServerState} candidate
 * @param {ServerView[]} servers
 * @returns {number}
 */
function votesFor(candidate, servers) {
  return servers.filter(({ id, state }) => candidate.voters.includes(id)
    && state?.term === candidate.term && state.voted_for === candidate.id).length;
}

/**
 * A candidate wins when it receives the votes of a majority, not when they are cast.
 * @param {number} votes
 * @param {number} voters
 * @returns {string}
 */
function tally(votes, voters) {
  if (votes > 1 && 2 * votes > voters) return 'awaits the replies';
  const dots = '●'.repeat(votes) + '○'.repeat(voters - votes);
  return `${voters <= 5 ? `${dots} ` : ''}${votes} of ${voters} votes`;
}

/**
 * A later term, if one has a leader or a majority has left the term of `leader`.
 * @param {ServerState} leader
 * @param {ServerView[]} servers
 * @returns {number | null}
 */
function supersedingTerm(leader, servers) {
  const later = servers.flatMap(({ condition, state }) =>
    (condition !== 'unreachable' && state && state.term > leader.term ? [state] : []));
  const hasLeader = later.some((state) => state.role === 'leader' || state.leader !== null);
  const voters = later.filter((state) => leader.voters.includes(state.id)).length;
  const isOver = hasLeader || 2 * voters > leader.voters.length;
  return isOver ? Math.max(...later.map((state) => state.term)) : null;
}

/**
 * @param {ServerView[]} servers
 * @returns {ServerState[]}
 */
function statesOfUp(servers) {
  return servers.flatMap(({ condition, state }) => (condition === 'up' && state ? [state] : []));
}
