// Where the browser finds the other servers.

const WILDCARD = /^(0\.0\.0\.0|\[::\])$/;
const LOOPBACK = /^(localhost|.+\.localhost|127\.\d+\.\d+\.\d+|\[::1\])$/;

/**
 * The URL of a server's dashboard, with the scheme of this page.
 *
 * A wildcard address names no host. A loopback address means the host that served the page, which
 * need not be the browser's. Both get the name under which the page was reached.
 * @param {string | null} address The server's `http` address, as `host:port`.
 * @param {string} pageUrl
 * @returns {string | null} Null if it has no usable address.
 */
export function urlOfServer(address, pageUrl) {
  if (!address || !/^[\w.:[\]-]+:\d+$/.test(address)) return null;
  const page = new URL(pageUrl);
  let url;
  try {
    url = new URL(`${page.protocol}//${address}/`);
  } catch {
    return null;
  }
  const isElsewhere = LOOPBACK.test(url.hostname) && !LOOPBACK.test(page.hostname);
  if (WILDCARD.test(url.hostname) || isElsewhere) url.hostname = page.hostname;
  return url.href;
}

/**
 * The `[[server]]` block of a server. A replacement such as n1002 has the addresses of n2.
 * @param {number} id
 * @returns {number}
 */
export function placeOf(id) {
  return id % 1000;
}
