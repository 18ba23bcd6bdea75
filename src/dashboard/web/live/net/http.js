// One request below `/api/`, with a timeout and an error that a user can read.

/** @typedef {{user: string, password: string}} Credentials */

/**
 * @typedef {object} RequestOptions
 * @property {Credentials | null} credentials
 * @property {number} timeoutMs Until the head of the response has arrived.
 * @property {object} [body] Makes it a POST.
 */

const BODY_TIMEOUT_MS = 15_000;

export class ApiError extends Error {
  /**
   * @param {number} status The HTTP status, or 0 if there was no usable response.
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * Resolves to the JSON of a successful response, or rejects with an `ApiError`.
 * @param {string} url
 * @param {RequestOptions} options
 * @returns {Promise<unknown>}
 */
export async function request(url, { credentials, timeoutMs, body }) {
  const headers = new Headers({ 'X-Raft-Dashboard': '1' });
  if (credentials) headers.set('Authorization', basic(credentials));
  if (body) headers.set('Content-Type', 'application/json');
  const abort = new AbortController();
  let timer = setTimeout(() => abort.abort(), timeoutMs);
  try {
    const method = body ? 'POST' : 'GET';
    const init = { method, headers, body: body && JSON.stringify(body), signal: abort.signal };
    // Otherwise the browser shows its client certificate only to the page's own server.
    const response = await fetch(url, { ...init, credentials: 'include' });
    clearTimeout(timer);
    timer = setTimeout(() => abort.abort(), BODY_TIMEOUT_MS);
    return parse(response.status, await response.text());
  } catch (error) {
    if (error instanceof ApiError) throw error;
    throw new ApiError(0, abort.signal.aborted ? 'the request timed out' : 'the connection failed');
  } finally {
    clearTimeout(timer);
  }
}

/**
 * What was thrown, in words.
 * @param {unknown} error
 * @returns {string}
 */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

/**
 * @param {number} status
 * @param {string} text
 * @returns {unknown}
 */
function parse(status, text) {
  let json;
  try {
    json = JSON.parse(text);
  } catch {
    if (status === 200) throw new ApiError(0, 'the answer is not JSON');
  }
  if (status === 200) return json;
  throw new ApiError(status, json?.error ?? (text.trim().slice(0, 300) || `HTTP ${status}`));
}

/**
 * `btoa` takes bytes, and a password may have any character.
 * @param {Credentials} credentials
 * @returns {string}
 */
function basic({ user, password }) {
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  return `Basic ${btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''))}`;
}
