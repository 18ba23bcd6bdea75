// How each kind of message looks, and which messages are drawn when there are too many.

/** @import {MessageSummary, MessageView} from '../../shared/types.js' */

export const MESSAGES_DRAWN_MAX = 72;
export const MESSAGES_PER_LANE_MAX = 3;

/**
 * A request is filled and a reply is hollow. A `dot` has an icon in place of a label.
 * @typedef {object} Look
 * @property {'dot' | 'box' | 'pill' | 'hexagon' | 'slant'} shape
 * @property {string} label
 * @property {boolean} isReply
 */

/** @type {Record<string, [Look['shape'], string]>} */
const KINDS = {
  Heartbeat: ['dot', ''],
  HeartbeatReply: ['dot', ''],
  AppendEntriesReply: ['dot', ''],
  PreVote: ['pill', 'pre-vote?'],
  PreVoteReply: ['pill', 'yes'],
  RequestVote: ['pill', 'vote?'],
  RequestVoteReply: ['pill', 'vote'],
  TimeoutNow: ['pill', 'campaign'],
  InstallSnapshot: ['hexagon', 'snapshot'],
  InstallSnapshotReply: ['hexagon', 'ok'],
  FullyReplicated: ['slant', 'replicated'],
  Forward: ['slant', 'forward'],
  ForwardReply: ['slant', 'result'],
  ReadIndex: ['slant', 'read?'],
  ReadIndexReply: ['slant', 'read'],
};

/**
 * @param {Pick<MessageSummary, 'kind' | 'entries' | 'is_refusal'>} message
 * @returns {Look}
 */
export function lookOf({ kind, entries, is_refusal }) {
  const isReply = kind.endsWith('Reply') || is_refusal;
  if (kind === 'AppendEntries') {
    return { shape: 'box', label: entries === 1 ? '1 entry' : `${entries} entries`, isReply };
  }
  /** @type {[Look['shape'], string]} */
  const [shape, label] = Object.hasOwn(KINDS, kind) ? KINDS[kind] : ['slant', kind.slice(0, 14)];
  if (is_refusal) return { shape: shape === 'dot' ? 'box' : shape, label: 'no', isReply };
  return { shape, label, isReply };
}

/**
 * Prefers rare messages, such as votes, to routine ones. Among equals it prefers those that are
 * already drawn, so that none vanishes on its way.
 * @param {MessageView[]} messages
 * @param {{has: (key: string) => boolean}} drawn
 * @param {number} [perLane]
 * @returns {MessageView[]}
 */
export function chooseMessages(messages, drawn, perLane = MESSAGES_PER_LANE_MAX) {
  /** @type {(message: MessageView) => number} */
  const rank = ({ kind, is_refusal, key }) => {
    const isRare = is_refusal || /Vote|Snapshot|Timeout/.test(kind);
    return (isRare ? 0 : 2) + (drawn.has(key) ? 0 : 1);
  };
  /** @type {Map<string, MessageView[]>} */
  const lanes = new Map();
  const chosen = [];
  for (const message of messages.toSorted((a, b) => rank(a) - rank(b))) {
    if (chosen.length === MESSAGES_DRAWN_MAX) break;
    const name = `${message.from}-${message.to}`;
    const lane = lanes.get(name) ?? [];
    const wouldCover = !drawn.has(message.key)
      && lane.some((other) => Math.abs(other.progress - message.progress) < 0.2);
    if (lane.length === perLane || wouldCover) continue;
    lanes.set(name, [...lane, message]);
    chosen.push(message);
  }
  return chosen;
}
