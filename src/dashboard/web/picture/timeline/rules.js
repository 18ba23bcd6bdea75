// The rules of the paper's Figure 2 and Figure 13 in a few words, by the tags used in `src/raft`.

/** @type {Record<string, string>} */
const RULES = {
  AE1: 'Entries from a leader of an earlier term are refused.',
  AE2: 'Entries are refused unless the log holds the entry that precedes them.',
  AE3: 'An entry that conflicts with the leader’s is deleted, with everything after it.',
  AE4: 'A follower appends the entries that it lacks.',
  AE5: 'A follower takes its commit index from the leader, as far as their logs match.',
  RV1: 'A candidate of an earlier term gets no vote.',
  RV2: 'One vote per term, and only for a candidate whose log is not behind.',
  ALL1: 'Committed entries are applied in log order.',
  ALL2: 'A server that sees a higher term adopts it and becomes a follower.',
  F1: 'A follower answers leaders and candidates.',
  F2: 'A follower that stops hearing from a leader seeks election.',
  C1: 'A candidate raises its term, votes for itself and requests votes.',
  C2: 'Votes from a majority make a candidate the leader.',
  C3: 'A server that hears from the leader of its term follows it.',
  C4: 'An election without a winner times out, and another begins.',
  L1: 'The leader sends heartbeats, which prevent elections.',
  L2: 'The leader appends a client’s command, and answers once it is applied.',
  L3: 'The leader sends entries from next_index, and lowers it after a mismatch.',
  L4: 'An entry of the leader’s own term commits once a majority stores it.',
  IS1: 'A snapshot from a leader of an earlier term is refused.',
  IS2: 'The first chunk of a snapshot starts a new file.',
  IS3: 'Each chunk is stored at its offset.',
  IS4: 'Nothing changes until the last chunk has arrived.',
  IS5: 'The new snapshot replaces older ones.',
  IS6: 'A log that holds the snapshot’s last entry keeps what follows it.',
  IS7: 'A log that lacks the snapshot’s last entry is discarded.',
  IS8: 'The state machine is restored from the snapshot.',
};

/**
 * @param {string} tag
 * @returns {string | null}
 */
export function describeRule(tag) {
  return Object.hasOwn(RULES, tag) ? `Rule ${tag}: ${RULES[tag]}` : null;
}

/**
 * @param {string} section Such as `§5.3` or `diss. §9.6`.
 * @returns {string}
 */
export function describeSection(section) {
  const source = section.startsWith('diss.') ? 'Ongaro’s dissertation' : 'the Raft paper';
  return `Section ${section.replace(/^.*§/, '')} of ${source}`;
}
