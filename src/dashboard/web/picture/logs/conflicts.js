// Finds where a log conflicts with the leader's: the first index at which their terms differ. The
// server will have to delete that entry, and all that follow it (§5.3).

import { termAt } from './window.js';

/** @import {ServerState} from '../../shared/types.js' */

/** @typedef {{index: number, term: number}} Conflict The term is that of the server's own entry. */

/**
 * @param {ServerState} state
 * @param {ServerState | null} leader
 * @param {Conflict | null} earlier It is kept while there is no leader's entry to compare with,
 *   as after a compaction.
 * @returns {Conflict | null}
 */
export function findConflict(state, leader, earlier) {
  if (earlier && earlier.index < (leader?.first_index ?? Infinity)) {
    const { index, term } = earlier;
    if (index > state.commit_index && termAt(state, index) === term) return earlier;
  }
  for (const own of state.terms) {
    const other = leader?.terms.find(({ term, first, last }) =>
      term !== own.term && first <= own.last && own.first <= last);
    if (other) return { index: Math.max(own.first, other.first), term: own.term };
  }
  return null;
}
