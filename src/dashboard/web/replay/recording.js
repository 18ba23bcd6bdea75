// The format of a recorded run: `Recording` in `recording.rs`. A step holds only what changed.

/** @import {Condition, LinkView, MessageSummary, Narration} from '../shared/types.js' */
/** @import {ServerState, StoreView} from '../shared/types.js' */

/**
 * @typedef {object} Recording
 * @property {string} title
 * @property {string} summary
 * @property {string | null} command The command that produces this run again.
 * @property {boolean} has_clock Whether `time_us` means anything. A lesson has no clock.
 * @property {number[]} server_ids Every server that appears, in the order in which to draw them.
 * @property {Step[]} steps
 * @property {RecordedMessage[]} messages
 * @property {Violation | null} violation
 * @property {string[]} faults The faults that the violation needs, a sentence for each.
 * @property {string | null} omitted A sentence that says which part of the run is left out.
 */

/**
 * @typedef {object} Step
 * @property {number} time_us
 * @property {number} [run_step] The simulator's number for it. Steps that change nothing in the
 *   picture are not recorded, so this differs from the position in `steps`.
 * @property {ServerChange[]} [servers] The servers that changed.
 * @property {LinkView[]} [links] The whole list, if it changed.
 * @property {Narration[]} [events]
 * @property {string} [caption] A lesson's explanation. It is shown until the next one.
 * @property {Record<number, StoreView>} [stores] By id: the keys of all servers, if any changed.
 * @property {Part[]} [reveals] The parts of the picture that are hidden before this step. It has
 *   an effect only if the first step has it too.
 */

/**
 * `details` are the marks in the logs, the step counter and the list of shortcuts.
 * @typedef {'keys' | 'cluster' | 'logs' | 'timers' | 'terms' | 'timeline' | 'diagram' | 'details'}
 *   Part
 */

/**
 * @typedef {object} ServerChange
 * @property {number} id
 * @property {Condition} condition
 * @property {Partial<ServerState> | null} state The fields that changed: all of them at first
 *   and after a restart. `entries` holds only the new entries. Null if its disk is empty.
 * @property {string[]} notes
 */

/**
 * `sent_step` and `ended_step` are positions in `steps`. A message ends when it arrives or is lost.
 * @typedef {MessageSummary & {from: number, to: number, sent_step: number,
 *   ended_step: number | null, is_lost: boolean}} RecordedMessage
 */

/**
 * @typedef {object} Violation
 * @property {number} step A position in `steps`.
 * @property {string} property
 * @property {string} detail
 * @property {string | null} rule The rule that a mutant breaks.
 * @property {string | null} source Where that rule is stated.
 * @property {string | null} diff The mutant's edit.
 */

export {};
