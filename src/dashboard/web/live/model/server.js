// What the page knows about one server, and how old that knowledge is.

import { withSetUpFolded } from '../../picture/logs/folds.js';
import { formatDuration } from '../../shared/format.js';

/** @typedef {import('../../shared/types.js').Condition} Condition */
/** @typedef {import('../../shared/types.js').ServerState} ServerState */
/** @typedef {import('../../shared/types.js').ServerView} ServerView */
/** @typedef {import('../protocol.js').Report} Report */
/** @typedef {import('../protocol.js').Sample} Sample */
/** @typedef {import('../protocol.js').ServerEntry} ServerEntry */

export const POLL_MS = 200;
/** A few polls, also at the slower rate of the metrics. */
export const STALE_MS = 1800;
const HISTORY_MS = 600_000;
const TIMER_LEAD_TICKS_MAX = 4;

/** What a sentence says about a server in each condition. @type {Record<Condition, string>} */
export const PREDICATES = {
  up: 'is running',
  paused: 'is paused',
  crashed: 'has crashed',
  starting: 'is starting',
  stale: 'has no current report',
  unreachable: 'does not answer',
};

export class ServerRecord {
  /** @type {Condition} */
  condition = 'unreachable';
  /** @type {string | null} */
  problem = null;
  client = '';
  /** The last one, however old. @type {Report | null} */
  report = null;
  /** By the page's clock. @type {Sample[]} */
  samples = [];
  /** The relay that cannot reach it, while the page can. @type {number | null} */
  bypassedRelay = null;
  /** When the page last heard about it. */
  updatedAt = -Infinity;
  /** When the request for that was sent. */
  askedAt = -Infinity;
  /** When the state in its last report was taken. */
  stateAt = -Infinity;
  #tickAt = 0;
  #seen = { event: -1, message: -1 };

  /** @param {number} id */
  constructor(id) {
    this.id = id;
  }

  /**
   * @param {ServerEntry} entry
   * @param {number} now
   * @returns {void}
   */
  update({ condition, problem, client, report }, now) {
    Object.assign(this, { condition, problem, client, updatedAt: now });
    if (!report) return;
    const [before, after] = [this.report?.state.timer, report.state.timer];
    if (before?.elapsed_ticks !== after?.elapsed_ticks) this.#tickAt = now;
    if (report.position.run !== this.report?.position.run) this.#seen = { event: -1, message: -1 };
    this.report = report;
    this.stateAt = now - report.age_ms;
  }

  /**
   * A relay that has not asked for a while still has an old report, and passes it on until the
   * server answers again. A fresh report is never too old, even if the server's clock steps back.
   * @param {Report | null} report
   * @returns {boolean}
   */
  hasNewerThan(report) {
    if (!report || !this.report || report.age_ms < POLL_MS) return false;
    return report.time_ms - report.age_ms < this.report.time_ms - this.report.age_ms - POLL_MS;
  }

  /**
   * A server's items can arrive twice: through the relay, and directly.
   * @template {{sequence: number}} Item
   * @param {'event' | 'message'} kind
   * @param {Item[]} items
   * @returns {Item[]} Those that no earlier call has returned.
   */
  takeNew(kind, items) {
    const unseen = items.filter(({ sequence }) => sequence > this.#seen[kind]);
    this.#seen[kind] = unseen.at(-1)?.sequence ?? this.#seen[kind];
    return unseen;
  }

  /**
   * @param {Sample[]} samples
   * @param {number} offset From its clock to the page's.
   * @param {number} now
   * @returns {void}
   */
  addSamples(samples, offset, now) {
    const last = this.samples.at(-1)?.time_ms ?? -Infinity;
    const added = samples
      .map((sample) => ({ ...sample, time_ms: sample.time_ms + offset }))
      .filter(({ time_ms }) => time_ms > last);
    this.samples = [...this.samples, ...added].filter(({ time_ms }) => time_ms > now - HISTORY_MS);
  }

  /**
   * @param {number} now
   * @param {boolean} isLost No server answers the page.
   * @returns {ServerView}
   */
  view(now, isLost) {
    const isOld = now - this.updatedAt > STALE_MS;
    /** @type {Condition} */
    let condition = this.condition;
    if (isLost) condition = 'unreachable';
    else if (isOld && condition !== 'unreachable') condition = 'stale';
    const { id, report } = this;
    if (!report) return { id, condition, state: null, age_ms: 0, notes: [] };
    const state =
      withSetUpFolded(condition === 'up' ? this.#withRunningTimer(report, now) : report.state);
    const notes = hasReport(condition) ? this.#notes(report) : [];
    const store = report.store ?? null;
    return { id, condition, state, age_ms: Math.max(0, now - this.stateAt), notes, store };
  }

  /**
   * Moves the election timer on between reports, but only by a few ticks: a heartbeat that the page
   * has not seen yet has probably reset it.
   * @param {Report} report
   * @param {number} now
   * @returns {ServerState}
   */
  #withRunningTimer({ state, tick_ms }, now) {
    if (!state.timer) return state;
    const periodMs = Math.max(tick_ms, POLL_MS);
    const ticks = Math.min(periodMs / tick_ms, TIMER_LEAD_TICKS_MAX);
    const lead = ticks * Math.min(1, Math.max(0, now - this.#tickAt) / periodMs);
    const elapsed_ticks = Math.min(state.timer.elapsed_ticks + lead, state.timer.timeout_ticks);
    return { ...state, timer: { ...state.timer, elapsed_ticks } };
  }

  /**
   * @param {Report} report
   * @returns {string[]}
   */
  #notes({ faults }) {
    return [
      faults.disk_ms > 0 && `disk +${formatDuration(faults.disk_ms)}`,
      faults.delay_ms > 0 && `delay +${formatDuration(faults.delay_ms)}`,
      faults.drop_percent > 0 && `drops ${faults.drop_percent}%`,
      this.bypassedRelay !== null && `n${this.bypassedRelay} cannot reach it`,
    ].filter((note) => note !== false);
  }
}

/**
 * @param {Condition} condition
 * @returns {boolean} Its process runs, so the faults in its last report still apply.
 */
export function hasReport(condition) {
  return condition === 'up' || condition === 'paused' || condition === 'stale';
}
