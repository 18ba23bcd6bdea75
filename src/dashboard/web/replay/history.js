// The state of the cluster at any step of a recording.
//
// Steps hold differences. States are never modified, so every `CHECKPOINT_STEPS`th one is simply
// kept, and any other is computed from the checkpoint before it.

/** @import {Condition, EntrySummary, LinkView, ServerState} from '../shared/types.js' */
/** @import {ServerChange, Step} from './recording.js' */

/**
 * @typedef {object} ServerRecord
 * @property {number} id
 * @property {Condition} condition
 * @property {ServerState | null} state
 * @property {string[]} notes
 * @property {number} since_us When it entered this condition.
 */

/**
 * @typedef {object} ClusterState
 * @property {Map<number, ServerRecord>} servers The current server of each place.
 * @property {LinkView[]} links
 * @property {Step['stores']} [stores]
 */

const CHECKPOINT_STEPS = 128;
/** The entries at the end of a log whose contents are kept. The picture shows far fewer. */
const ENTRIES_MAX = 200;

/** @type {ClusterState} */
const EMPTY = { servers: new Map(), links: [] };

/**
 * A server that replaces another has its place and a higher id: n1002 replaces n2.
 * @param {number} id
 * @returns {number}
 */
export function placeOf(id) {
  return id % 1000;
}

/**
 * @param {Step[]} steps
 * @returns {(step: number) => ClusterState} The state after a step.
 */
export function createHistory(steps) {
  /** @type {ClusterState[]} */
  const checkpoints = [];
  forEachState(steps, (state, step) => {
    if (step % CHECKPOINT_STEPS === 0) checkpoints.push(state);
  });
  let cached = { step: 0, state: checkpoints[0] };
  return (wanted) => {
    const checkpoint = Math.floor(wanted / CHECKPOINT_STEPS);
    let { step, state } = cached;
    if (step > wanted || step < checkpoint * CHECKPOINT_STEPS) {
      [step, state] = [checkpoint * CHECKPOINT_STEPS, checkpoints[checkpoint]];
    }
    while (step < wanted) state = applyStep(state, steps[++step]);
    cached = { step, state };
    return state;
  };
}

/**
 * Visits the state after each step, in order.
 * @param {Step[]} steps
 * @param {(state: ClusterState, step: number) => void} visit
 * @returns {void}
 */
export function forEachState(steps, visit) {
  let state = EMPTY;
  steps.forEach((step, position) => {
    state = applyStep(state, step);
    visit(state, position);
  });
}

/**
 * @param {ClusterState} before
 * @param {Step} step
 * @returns {ClusterState}
 */
function applyStep(before, step) {
  if (!step.servers && !step.links && !step.stores) return before;
  const servers = new Map(before.servers);
  for (const change of step.servers ?? []) {
    const current = servers.get(placeOf(change.id));
    if (current && current.id > change.id) continue;
    const old = current?.id === change.id ? current : undefined;
    servers.set(placeOf(change.id), {
      id: change.id,
      condition: change.condition,
      state: mergeState(old?.state ?? null, change.state),
      notes: change.notes,
      since_us: old?.condition === change.condition ? old.since_us : step.time_us,
    });
  }
  return { servers, links: step.links ?? before.links, stores: step.stores ?? before.stores };
}

/**
 * @param {ServerState | null} old
 * @param {ServerChange['state']} change
 * @returns {ServerState | null}
 */
function mergeState(old, change) {
  if (!change) return null;
  // The id never changes, so only a whole state has it.
  const base = change.id === undefined ? old : null;
  const state = /** @type {ServerState} */ ({ ...base, ...change });
  if (base && !change.entries && !change.terms) return state;
  const added = change.entries ?? [];
  const replaced = new Set(added.map((entry) => entry.index));
  const kept = base ? survivors(base, state).filter((entry) => !replaced.has(entry.index)) : [];
  state.entries = [...kept, ...added].sort((a, b) => a.index - b.index).slice(-ENTRIES_MAX);
  return state;
}

/**
 * The entries that were not truncated, overwritten or compacted. Index and term identify an entry
 * (Log Matching).
 * @param {ServerState} old
 * @param {ServerState} state
 * @returns {EntrySummary[]}
 */
function survivors(old, state) {
  return old.entries.filter(({ index }) => {
    const isInLog = index >= state.first_index && index <= state.last_index;
    return isInLog && termAt(old, index) === termAt(state, index);
  });
}

/**
 * @param {ServerState} state
 * @param {number} index
 * @returns {number | undefined}
 */
function termAt(state, index) {
  return state.terms.findLast((range) => range.first <= index)?.term;
}
