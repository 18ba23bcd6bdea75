// Waits until the server lets this page in, asking for a password if it needs one.

import { urlOfServer } from './net/addresses.js';
import { ApiError, request } from './net/http.js';
import { sentence } from './views/gate.js';

/** @import {Credentials} from './net/http.js' */
/** @import {Session} from './protocol.js' */
/** @import {Gate} from './views/gate.js' */

const TIMEOUT_MS = 15_000;
const OTHERS_TIMEOUT_MS = 2000;
const RETRY_MS = 1000;

/**
 * @param {string} serverUrl
 * @param {Gate} gate
 * @param {string | null} reason Why an earlier login has ended.
 * @returns {Promise<{home: Session, user: string | null, credentials: Credentials | null}>} It
 *   stays pending after a refusal that no password can lift.
 */
export async function logIn(serverUrl, gate, reason) {
  /** @type {Credentials | null} */
  let credentials = null;
  for (;;) {
    const home = await fetchSession(serverUrl, credentials);
    if (home instanceof ApiError) {
      if (home.status >= 400 && home.status < 500) return refuse(gate, home.message);
      await pause(gate, 'The server does not answer', home.message);
      continue;
    }
    /** @type {Session} */
    const session = isRunning(home) ? home : ((await askOthers(home, credentials)) ?? home);
    if (session.needs_login) {
      if (session.error && !credentials) return refuse(gate, session.error);
      credentials = await gate.askForLogin(session.error ?? reason);
    } else if (session.error) {
      await pause(gate, `Waiting for n${session.server}`, session.error);
    } else {
      return { home, user: session.user, credentials };
    }
  }
}

/**
 * @param {Session} session
 * @returns {boolean}
 */
function isRunning({ needs_login, error }) {
  return needs_login || !error;
}

/**
 * A server that is starting, or was crashed with FAULT, still knows where the others are.
 * @param {Session} home
 * @param {Credentials | null} credentials
 * @returns {Promise<Session | null>} That of the first one that runs.
 */
async function askOthers(home, credentials) {
  for (const { id, http } of home.servers ?? []) {
    const url = urlOfServer(http, location.href);
    if (!url || id === home.server) continue;
    const other = await fetchSession(url, null, OTHERS_TIMEOUT_MS);
    if (other instanceof ApiError || other.cluster !== home.cluster || !isRunning(other)) continue;
    const session = credentials ? await fetchSession(url, credentials) : other;
    if (!(session instanceof ApiError)) return session;
  }
  return null;
}

/**
 * @param {Gate} gate
 * @param {string} title
 * @param {string} why
 * @returns {Promise<void>}
 */
function pause(gate, title, why) {
  gate.explain(title, `${sentence(why)} Trying again…`);
  return new Promise((resolve) => setTimeout(resolve, RETRY_MS));
}

/**
 * @param {string} serverUrl
 * @param {Credentials | null} credentials
 * @param {number} [timeoutMs]
 * @returns {Promise<Session | ApiError>}
 */
function fetchSession(serverUrl, credentials, timeoutMs = TIMEOUT_MS) {
  const answer = request(`${serverUrl}api/session`, { credentials, timeoutMs });
  return /** @type {Promise<Session>} */ (answer).catch((error) => error);
}

/**
 * @param {Gate} gate
 * @param {string} why
 * @returns {Promise<never>}
 */
function refuse(gate, why) {
  gate.explain('The server refuses this page', `${sentence(why)} Then reload the page.`);
  return new Promise(() => {});
}
