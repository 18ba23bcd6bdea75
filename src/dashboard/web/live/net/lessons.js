// Fetches the files of the lessons from the server that has sent the page.

/** @import {Lesson} from '../../replay/lessons.js' */

const LOAD_TIMEOUT_MS = 10_000;

/**
 * Starts to fetch all lessons at once, because a class kills and pauses servers, including the one
 * that has sent this page.
 * @returns {(name: string) => Promise<unknown>} Loads a file of `lessons/`.
 */
export function createLessonLoader() {
  /** @type {Map<string, unknown>} */
  const files = new Map();

  /** @type {(name: string) => Promise<unknown>} */
  async function load(name) {
    if (!files.has(name)) {
      const signal = AbortSignal.timeout(LOAD_TIMEOUT_MS);
      const response = await fetch(`assets/lessons/${name}.json`, { signal });
      if (!response.ok) throw new Error(`status ${response.status}`);
      files.set(name, await response.json());
    }
    return files.get(name);
  }

  /** @returns {Promise<void>} */
  async function loadAll() {
    for (const { name } of /** @type {Lesson[]} */ (await load('index'))) await load(name);
  }

  loadAll().catch(() => {}); // opening a lesson tries again, and reports a failure
  return load;
}
