// Fetches the reports, and sends commands.
//
// The page talks to one server, the relay, which gathers the reports of all. At first that is the
// home server, which served the page. If the relay fails, another server takes its place. A server
// that the relay cannot reach is asked directly, since the browser may see both sides of a split.
// A failed request is an error in the browser's console, so none goes to a server known to be down.

import { placeOf, urlOfServer } from './addresses.js';
import { ApiError, messageOf } from './http.js';

/** @typedef {import('../protocol.js').ClusterReport} ClusterReport */
/** @typedef {import('../protocol.js').ServerEntry} ServerEntry */
/** @typedef {import('../protocol.js').Session} Session */
/** @typedef {import('./http.js').Credentials} Credentials */

/**
 * What the page knows about reaching one server.
 * @typedef {object} Route
 * @property {number} id
 * @property {string | null} url
 * @property {ServerEntry['condition']} condition As the relay reported it last.
 * @property {boolean} isTimedOut The relay's request to it timed out.
 * @property {boolean} isVerified A server of this cluster has answered at `url`.
 * @property {boolean} isAsked A direct request is under way.
 * @property {number} failures Consecutive failures of the page's own requests.
 * @property {number} retryAt
 * @property {string} cursor For direct requests.
 */

const POLL_TIMEOUT_MS = 2000;
/** A command may wait for an election in slow motion, or for a paused server. */
const COMMAND_TIMEOUT_MS = 120_000;
const BACKOFF_MS = { min: 500, withoutRelay: 2000, max: 15_000 };

export class Connection {
  /** @type {Credentials | null} */
  credentials = null;
  /** Why no server answers, or null if one does. @type {string | null} */
  problem = null;
  /** The start of the keys that the reports should have, in hexadecimal. */
  keyPrefix = '';
  /** @type {Route[]} */
  #routes;
  /** @type {Route} */
  #home;
  /** @type {Route} */
  #relay;
  #cluster;
  #cursor = '';
  #pageUrl;
  #io;

  /**
   * @param {string} pageUrl
   * @param {Session} session The home server's.
   * @param {object} io
   * @param {typeof import('./http.js').request} io.request
   * @param {() => number} io.now
   * @param {(report: ClusterReport, isDirect: boolean, sentAt: number) => void} io.onReport
   */
  constructor(pageUrl, session, io) {
    this.#pageUrl = pageUrl;
    this.#io = io;
    this.#cluster = session.cluster;
    this.#home = this.#relay = newRoute(session.server, new URL('.', pageUrl).href);
    this.#home.isVerified = !session.error;
    const others = (session.servers ?? []).filter(({ id }) => id !== session.server);
    const routes = others.map(({ id, http }) => newRoute(id, urlOfServer(http, pageUrl)));
    this.#routes = [this.#home, ...routes];
  }

  get homeId() {
    return this.#home.id;
  }

  get relayId() {
    return this.#relay.id;
  }

  get relayUrl() {
    return this.#relay.url ?? '';
  }

  /** @returns {{id: number, url: string}[]} The dashboards of the other servers. */
  get otherPages() {
    const others = this.#routes.filter((route) => route !== this.#home);
    return others.flatMap(({ id, url }) => (url ? [{ id, url }] : []));
  }

  /**
   * Gets one report, from the first server that answers. Rejects if the user is refused.
   * @param {boolean} wantsHistory
   * @returns {Promise<void>}
   */
  async poll(wantsHistory) {
    const query = (wantsHistory ? '&history=1' : '')
      + (this.keyPrefix && `&prefix=${this.keyPrefix}`);
    let problem = this.problem;
    for (const route of this.#candidates()) {
      try {
        const sentAt = this.#io.now();
        const report = await this.#fetchReport(route, this.#cursor, query);
        this.#adopt(route, report);
        this.#io.onReport(report, false, sentAt);
        for (const other of this.#routes) void this.#askDirectly(other, query);
        return;
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        const isTrusted = route === this.#relay || route === this.#home;
        if (isTrusted && [401, 403].includes(error.status)) throw error;
        if (route === this.#relay) problem = `n${route.id}: ${error.message}`;
        this.#backOff(route, this.problem ? BACKOFF_MS.withoutRelay : BACKOFF_MS.max);
      }
    }
    if (!this.problem) for (const route of this.#routes) route.retryAt = this.#io.now() + 1000;
    this.problem = problem ?? 'no server answers';
  }

  /**
   * Chooses another relay, if there is one, because this server is about to crash.
   * @param {number} id
   * @returns {Promise<void>}
   */
  async avoid(id) {
    const avoided = this.#routes.find((route) => route.id === id);
    if (avoided) avoided.retryAt = this.#io.now() + POLL_TIMEOUT_MS;
    if (avoided !== this.#relay) return;
    for (const route of this.#routes) {
      if (route === avoided || !['up', 'paused'].includes(route.condition)) continue;
      if (await this.canReach(route.id)) {
        this.#relay = route;
        return;
      }
    }
  }

  /**
   * @param {number} id
   * @returns {Promise<boolean>} The browser can use that server's address.
   */
  async canReach(id) {
    const route = this.#routes.find((it) => it.id === id);
    if (!route || route.retryAt > this.#io.now()) return false;
    await this.#verify(route).catch(() => this.#backOff(route, BACKOFF_MS.max));
    return route.isVerified;
  }

  /**
   * Never retries, because a command may have been executed.
   * @param {number} id
   * @param {string} path Such as `api/command`.
   * @param {object} body
   * @returns {Promise<unknown>}
   */
  async post(id, path, body) {
    const route = this.#routes.find((it) => it.id === id);
    if (!route?.url) throw new Error(`n${id} has no http address. Nothing was sent.`);
    if (route !== this.#relay && isDown(route)) {
      throw new Error(`n${id} is ${route.condition}. Nothing was sent.`);
    }
    await this.#verify(route).catch((error) => {
      const hint = route.url?.startsWith('https:')
        ? 'Open that address once, so that the browser accepts its certificate.'
        : 'If that server is new, reload this page.';
      const what = `The browser cannot use n${id} at ${route.url}: ${messageOf(error)}.`;
      throw new Error(`${what} Nothing was sent.${error.status === 0 ? ` ${hint}` : ''}`);
    });
    const options = { credentials: this.credentials, timeoutMs: COMMAND_TIMEOUT_MS, body };
    return this.#io.request(route.url + path.replace(/^\//, ''), options).catch((error) => {
      if (error.status !== 0) throw error;
      throw new Error(`No reply from n${id}: ${error.message}. It may have executed the command.`);
    });
  }

  /** @returns {Route[]} The servers to try, the most promising first. */
  #candidates() {
    const isDue = (/** @type {Route} */ route) => route.url && route.retryAt <= this.#io.now();
    const due = this.#routes.filter(isDue);
    const up = due.filter((route) => route.condition === 'up');
    const home = up.filter((route) => route === this.#home);
    const relay = this.problem ? [] : [this.#relay];
    return [...new Set([...home, ...relay, ...up, ...due.filter((it) => !isDown(it)), ...due])];
  }

  /**
   * @param {Route} route
   * @param {string} cursor
   * @param {string} query
   * @returns {Promise<ClusterReport>}
   */
  async #fetchReport(route, cursor, query) {
    await this.#verify(route);
    const url = `${route.url}api/cluster?after=${cursor}${query}`;
    const options = { credentials: this.credentials, timeoutMs: POLL_TIMEOUT_MS };
    const report = /** @type {ClusterReport} */ (await this.#io.request(url, options));
    this.#checkIdentity(route, report);
    route.failures = 0;
    return report;
  }

  /**
   * Behind a tunnel or a proxy, an address may lead the browser to something else. That must get
   * neither the password nor a command.
   * @param {Route} route
   * @returns {Promise<void>}
   */
  async #verify(route) {
    if (route.isVerified) return;
    if (!route.url) throw new ApiError(0, 'it has no http address');
    const options = { credentials: null, timeoutMs: POLL_TIMEOUT_MS };
    const url = `${route.url}api/session`;
    const session = /** @type {Session} */ (await this.#io.request(url, options));
    if (session.error && !session.needs_login) throw new ApiError(503, session.error);
    this.#checkIdentity(route, session);
  }

  /**
   * @param {Route} route
   * @param {{cluster: string, server: number}} answer
   * @returns {void}
   */
  #checkIdentity(route, answer) {
    route.isVerified = route === this.#home ||
      answer.cluster === this.#cluster && placeOf(answer.server) === placeOf(route.id);
    if (!route.isVerified) throw new ApiError(0, 'another server answers there');
  }

  /**
   * Takes the addresses and the conditions from the report of the new relay.
   * @param {Route} relay
   * @param {ClusterReport} report
   * @returns {void}
   */
  #adopt(relay, report) {
    // `avoid` may have replaced the relay while this report was on its way.
    if (relay.retryAt <= this.#io.now()) this.#relay = relay;
    if (report.cluster !== this.#cluster) this.#routes = [this.#home];
    [this.problem, this.#cursor, this.#cluster] = [null, report.cursor, report.cluster];
    relay.id = report.server;
    const routes = report.servers.map(({ id, http, condition, problem }) => {
      const route = this.#routes.find((it) => placeOf(it.id) === placeOf(id)) ?? newRoute(id);
      const url = route === this.#home ? route.url : urlOfServer(http, this.#pageUrl);
      const isTimedOut = condition === 'unreachable' && /timed out/.test(problem ?? '');
      if (url !== route.url || isDown({ condition, isTimedOut })) route.isVerified = false;
      if (condition === 'up' && route.condition !== 'up') route.retryAt = 0;
      return Object.assign(route, { id, url, condition, isTimedOut });
    });
    this.#routes = [...new Set([this.#home, ...routes])];
  }

  /**
   * @param {Route} route
   * @param {string} query
   * @returns {Promise<void>}
   */
  async #askDirectly(route, query) {
    const sentAt = this.#io.now();
    if (!route.isTimedOut || !route.url || route.isAsked || route.retryAt > sentAt) return;
    route.isAsked = true;
    try {
      const report = await this.#fetchReport(route, route.cursor, `${query}&local=1`);
      route.cursor = report.cursor;
      if (report.cluster === this.#cluster) this.#io.onReport(report, true, sentAt);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      this.#backOff(route, BACKOFF_MS.max);
    } finally {
      route.isAsked = false;
    }
  }

  /**
   * @param {Route} route
   * @param {number} maxMs
   * @returns {void}
   */
  #backOff(route, maxMs) {
    route.isVerified = false;
    route.failures += 1;
    route.retryAt = this.#io.now() + Math.min(BACKOFF_MS.min * 2 ** route.failures, maxMs);
  }
}

/**
 * @param {number} id
 * @param {string | null} [url]
 * @returns {Route}
 */
function newRoute(id, url = null) {
  const flags = { isTimedOut: false, isVerified: false, isAsked: false };
  return { id, url, condition: 'up', ...flags, failures: 0, retryAt: 0, cursor: '' };
}

/**
 * @param {Pick<Route, 'condition' | 'isTimedOut'>} route
 * @returns {boolean} A request to it is expected to fail at once.
 */
function isDown({ condition, isTimedOut }) {
  return ['crashed', 'starting', 'unreachable'].includes(condition) && !isTimedOut;
}
