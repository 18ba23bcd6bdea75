// What a recording looks like from afar: its events, the steps worth a stop, and the periods in
// which a server keeps its role or the network stays split. All of it is computed once.

import { forEachState, placeOf } from './history.js';

/** @import {LinkView, Narration, TimelineEvent} from '../shared/types.js' */
/** @import {ServerRecord} from './history.js' */
/** @import {Recording} from './recording.js' */

/** @typedef {TimelineEvent & {step: number}} StepEvent */

/**
 * A period from the step `start` up to the step `end`, at which the next one begins.
 * @typedef {object} Span
 * @property {number} start
 * @property {number} end
 * @property {string} kind A role, a condition other than `up`, `cut` or `connected`.
 * @property {number | null} term
 * @property {string} label
 */

/**
 * The first step that breaks a rule. The violation that it causes may come much later.
 * @typedef {{step: number, text: string}} Mistake
 */

/**
 * @typedef {object} Outline
 * @property {boolean} isGraded A grader has recorded the run. Its events have no tags.
 * @property {Mistake | null} mistake
 * @property {number} opening The step that is shown first.
 * @property {{step: number}[]} electionsWon In order.
 * @property {StepEvent[]} events In order.
 * @property {number[]} captions The steps that have a caption.
 * @property {number[]} stops Where Next and Previous go: the captions, or else the notable events.
 * @property {Map<number, Span[]>} roles By place, in the order in which to draw them.
 * @property {Span[]} partitions
 */

const NOTABLE_TOPICS = ['fault', 'violation', 'membership'];
/** An election begins, an election is won, entries are deleted, a snapshot is installed. */
const NOTABLE_TAGS = ['C1', 'C2', 'AE3', 'IS6', 'IS7'];
/** How the event of a mistake starts in `src/lab/course/engine/recording.rs`. */
const MISTAKE = 'The first mistake: ';

/**
 * @param {Recording} recording
 * @returns {Outline}
 */
export function outlineOf(recording) {
  const events = recording.steps.flatMap((step, position) =>
    (step.events ?? []).map((event, number) => ({
      ...event,
      step: position,
      key: `${position}.${number}`,
      time: formatTime(recording, position),
    })),
  );
  const captions = recording.steps.flatMap((step, position) => (step.caption ? [position] : []));
  const { violation, has_clock } = recording;
  // The full simulator has a clock, a mutant has a diff, and a lesson has captions.
  const isGraded = Boolean(violation) && !has_clock && !violation?.diff && captions.length === 0;
  const mistake = isGraded ? findMistake(events) : null;
  const opening = isGraded ? (mistake ?? violation)?.step ?? 0 : 0;
  const spans = spansOf(recording);
  const electionsWon = isGraded
    ? roleChanges(spans.roles, 'leader')
    : events.filter((event) => event.tag === 'C2');
  const elections = isGraded ? [...roleChanges(spans.roles, 'candidate'), ...electionsWon] : [];
  const notable = [...events.filter(isNotable), ...elections].map((it) => it.step);
  if (violation) notable.push(violation.step);
  const stops = captions.length > 0 ? captions : [...new Set(notable)].sort((a, b) => a - b);
  return { isGraded, mistake, opening, electionsWon, events, captions, stops, ...spans };
}

/**
 * @param {StepEvent[]} events
 * @returns {Mistake | null}
 */
function findMistake(events) {
  const event = events.find((it) => it.topic === 'violation' && it.text.startsWith(MISTAKE));
  return event ? { step: event.step, text: event.text.slice(MISTAKE.length) } : null;
}

/**
 * The steps in which a server takes a role, or takes it again in a new term.
 * @param {Outline['roles']} roles
 * @param {string} role
 * @returns {{step: number}[]} In order.
 */
function roleChanges(roles, role) {
  const spans = [...roles.values()].flat().filter((span) => span.kind === role);
  return spans.map((span) => ({ step: span.start })).sort((a, b) => a.step - b.step);
}

/**
 * @param {Narration} event
 * @returns {boolean}
 */
export function isNotable(event) {
  return NOTABLE_TOPICS.includes(event.topic) || NOTABLE_TAGS.includes(event.tag ?? '');
}

/**
 * The simulated time of a step, or its number if there is no clock.
 * @param {Recording} recording
 * @param {number} step
 * @returns {string}
 */
export function formatTime(recording, step) {
  if (!recording.has_clock) return `step ${step}`;
  return `${(recording.steps[step].time_us / 1e6).toFixed(3)} s`;
}

/**
 * Binary search: the number of items at the start of a list that pass a test.
 * @template T
 * @param {T[]} items Those that pass come first.
 * @param {(item: T) => boolean} passes
 * @returns {number}
 */
export function countWhile(items, passes) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (passes(items[middle])) low = middle + 1;
    else high = middle;
  }
  return low;
}

/**
 * @param {Recording} recording
 * @returns {Pick<Outline, 'roles' | 'partitions'>}
 */
function spansOf(recording) {
  /** @type {Map<number, Span[]>} */
  const roles = new Map(recording.server_ids.map((id) => [placeOf(id), []]));
  /** @type {Span[]} */
  const network = [];
  const end = recording.steps.length;
  forEachState(recording.steps, ({ servers, links }, start) => {
    const step = recording.steps[start];
    for (const { id } of step.servers ?? []) {
      const [server, spans] = [servers.get(placeOf(id)), roles.get(placeOf(id))];
      if (server && spans) extend(spans, { start, end, ...describeServer(server) });
    }
    if (step.links) {
      const label = describeCuts([...servers.values()].map((server) => server.id), links);
      extend(network, { start, end, kind: label ? 'cut' : 'connected', term: null, label });
    }
  });
  return { roles, partitions: network.filter((span) => span.kind === 'cut') };
}

/**
 * Ends the last span and appends a new one, if they differ.
 * @param {Span[]} spans
 * @param {Span} span
 * @returns {void}
 */
function extend(spans, span) {
  const last = spans.at(-1);
  if (last?.label === span.label) return;
  if (last) last.end = span.start;
  spans.push(span);
}

/**
 * @param {ServerRecord} server
 * @returns {Pick<Span, 'kind' | 'term' | 'label'>}
 */
function describeServer({ id, condition, state }) {
  const name = id === placeOf(id) ? '' : `n${id} `;
  if (condition !== 'up' || !state) {
    const kind = condition === 'up' ? 'starting' : condition;
    return { kind, term: null, label: `${name}${kind}` };
  }
  const kind = state.role === 'follower' && !state.voters.includes(id) ? 'non-voter' : state.role;
  return { kind, term: state.term, label: `${name}${kind}, term ${state.term}` };
}

/**
 * Names the groups of a clean partition, or else the links that are cut.
 * @param {number[]} ids
 * @param {LinkView[]} links
 * @returns {string} Empty if no link is cut.
 */
export function describeCuts(ids, links) {
  const cuts = new Set(links.filter((link) => link.is_cut).map((it) => `n${it.from}→n${it.to}`));
  if (cuts.size === 0) return '';
  const reached = ids.map((from) => ids.filter((to) => !cuts.has(`n${from}→n${to}`)));
  const groups = new Set(reached.map((group) => group.map((id) => `n${id}`).join(' ')));
  const members = [...groups].flatMap((group) => group.split(' '));
  if (members.length === ids.length) return `partition ${[...groups].join(' | ')}`;
  return `cut ${[...cuts].join(', ')}`;
}
