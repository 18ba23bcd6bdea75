// Turns reports into frames. This folder has no I/O and reads no clock, so it runs in unit tests.

import { formatDuration } from '../../shared/format.js';
import { Clocks } from './clocks.js';
import { Flights } from './flights.js';
import { POLL_MS, PREDICATES, STALE_MS, ServerRecord, hasReport } from './server.js';
import { Timeline } from './timeline.js';

/** @typedef {import('../../shared/types.js').Frame} Frame */
/** @typedef {import('../../shared/types.js').LinkView} LinkView */
/** @typedef {import('../protocol.js').ClusterReport} ClusterReport */
/** @typedef {import('../protocol.js').ServerEntry} ServerEntry */

/** The page learns within this time that a server has fallen silent, even if it was the relay. */
const DETECTION_MS_MAX = 6000;

export class ClusterModel {
  name = '';
  /** @type {ServerRecord[]} */
  servers = [];
  timeline = new Timeline();
  /** When the last report arrived. */
  updatedAt = -Infinity;
  /** No server answers the page. */
  isLost = false;
  #relay = 0;
  #clocks = new Clocks();
  #flights = new Flights();
  /** The condition of each server that the timeline has stated last. @type {Map<number, string>} */
  #narrated = new Map();

  /** Some server accepts FAULT. */
  get isTeaching() {
    return this.servers.some(({ report }) => report?.is_teaching);
  }

  /** The slow-motion factors of the running servers, each once, in ascending order. */
  get slowFactors() {
    const running = this.servers.filter(({ condition }) => hasReport(condition));
    const factors = running.flatMap(({ report }) => (report ? [report.faults.slow_factor] : []));
    return [...new Set(factors)].sort((a, b) => a - b);
  }

  /**
   * @param {number} id
   * @returns {ServerRecord | undefined}
   */
  server(id) {
    return this.servers.find((it) => it.id === id);
  }

  /**
   * @param {ClusterReport} report
   * @param {{isDirect: boolean, sentAt: number, now: number}} request `isDirect` means that the
   *   report is about one server, which the relay cannot reach.
   * @returns {void}
   */
  ingest(report, { isDirect, sentAt, now }) {
    if (!isDirect) this.#follow(report, now);
    // Those with a report come first, because their events may explain the others' silence.
    for (const entry of report.servers.toSorted((a, b) => Number(!a.report) - Number(!b.report))) {
      const server = this.server(entry.id);
      if (!server || (isDirect && entry.id !== report.server)) continue;
      const isBypassed = server.bypassedRelay !== null && now - server.updatedAt < STALE_MS;
      if (isBypassed && entry.condition === 'unreachable') continue;
      const isOvertaken = isDirect && sentAt < server.askedAt && server.condition !== 'unreachable';
      if (isOvertaken || server.hasNewerThan(entry.report)) continue;
      server.askedAt = sentAt;
      server.bypassedRelay = isDirect ? this.#relay : null;
      this.#update(server, entry, sentAt, now);
    }
  }

  /**
   * Notes that no server answers. The next report ends that.
   * @param {number} now
   * @returns {void}
   */
  lose(now) {
    if (!this.isLost) this.#note(null, 'No server answers this page.', now);
    this.isLost = true;
  }

  /**
   * @param {number} now
   * @returns {Frame}
   */
  frame(now) {
    const servers = this.servers.map((server) => server.view(now, this.isLost));
    const links = this.servers.flatMap((server) =>
      [...this.#cutsAt(server), ...this.#delaysAt(server)]);
    const messages = this.#flights.at(now)
      .filter(({ from, to }) => this.server(from) && this.server(to));
    return { servers, links, messages };
  }

  /**
   * A server that is down cannot report its side of a cut, and hears nothing anyway.
   * @param {ServerRecord} server
   * @returns {LinkView[]}
   */
  #cutsAt({ id, condition, report }) {
    if (!report || !hasReport(condition)) return [];
    const cut = (/** @type {number} */ from, /** @type {number} */ to) =>
      ({ from, to, is_cut: true, note: '' });
    return this.servers
      .filter((other) => report.faults.cut_off.includes(other.id))
      .flatMap((it) => [cut(it.id, id), ...(hasReport(it.condition) ? [] : [cut(id, it.id)])]);
  }

  /**
   * @param {ServerRecord} server
   * @returns {LinkView[]} The links on which messages to it are delayed or dropped.
   */
  #delaysAt({ id, condition, report }) {
    if (!report || !hasReport(condition)) return [];
    const { delay_ms, drop_percent, cut_off } = report.faults;
    const parts =
      [delay_ms && `+${formatDuration(delay_ms)}`, drop_percent && `${drop_percent}% lost`];
    const note = parts.filter(Boolean).join(', ');
    const senders = this.servers.filter((it) => it.id !== id && !cut_off.includes(it.id));
    return note ? senders.map((it) => ({ from: it.id, to: id, is_cut: false, note })) : [];
  }

  /**
   * Takes the list of servers from the relay.
   * @param {ClusterReport} report
   * @param {number} now
   * @returns {void}
   */
  #follow(report, now) {
    if (this.name !== '' && report.cluster !== this.name) {
      this.servers = [];
      this.#narrated.clear();
      this.#note(null, `Another cluster, ${report.cluster}, answers at this address.`, now);
    } else if (this.isLost) {
      this.#note(report.server, `The page reaches n${report.server} again.`, now);
    }
    Object.assign(this, { name: report.cluster, isLost: false, updatedAt: now });
    this.#relay = report.server;
    this.servers = report.servers.map(({ id }) => this.server(id) ?? new ServerRecord(id));
  }

  /**
   * @param {ServerRecord} server
   * @param {ServerEntry} entry
   * @param {number} askedAt
   * @param {number} now
   * @returns {void}
   */
  #update(server, entry, askedAt, now) {
    const { id, report } = entry;
    const run = server.report?.position.run;
    const intervalMs = now - server.updatedAt < STALE_MS ? now - server.updatedAt : POLL_MS;
    server.update(entry, now);
    if (!report) {
      // The line belongs before the election that the silence may have caused.
      const isRecent = !this.#narrated.has(id) && now - server.stateAt < DETECTION_MS_MAX;
      if (entry.condition !== 'stale') this.#narrateSilence(entry, isRecent ? server.stateAt : now);
      return;
    }
    const offset = this.#clocks.measure(id, report.time_ms, askedAt, now);
    // A new process narrates its start itself.
    const wasSilent = this.#narrated.delete(id) && run === report.position.run;
    if (wasSilent) this.#note(id, `n${id} answers again.`, now);
    for (const event of server.takeNew('event', report.events)) {
      this.timeline.add(event, event.time_ms + offset, id, report.state.voters.length);
    }
    for (const message of server.takeNew('message', report.messages)) {
      const sentAt = now - (report.time_ms - message.time_ms);
      this.#flights.add(message, id, { sentAt, now, intervalMs });
    }
    if (report.samples) server.addSamples(report.samples, offset, now);
  }

  /**
   * @param {ServerEntry} entry
   * @param {number} at
   * @returns {void}
   */
  #narrateSilence({ id, condition, problem }, at) {
    if (this.#narrated.get(id) === condition) return;
    this.#narrated.set(id, condition);
    const isAnnounced = this.timeline.events.some((event) =>
      event.at > at - DETECTION_MS_MAX && event.text.startsWith(`n${id} crashes`));
    if (isAnnounced || condition === 'starting') return;
    const why = problem && condition === 'unreachable' ? `: ${problem}` : '';
    this.#note(id, `n${id} ${PREDICATES[condition]}${why}.`, at);
  }

  /**
   * @param {number | null} server
   * @param {string} text
   * @param {number} at
   * @returns {void}
   */
  #note(server, text, at) {
    this.timeline.add({ server, topic: 'fault', text, tag: null, section: null }, at);
  }
}
