// Calls a function repeatedly: one call at a time, and none while the page is hidden.

/**
 * @param {() => Promise<void>} poll
 * @param {() => number | null} intervalMs Null suspends the calls until the next `wake`.
 * @returns {{wake: () => void}} `wake` makes the next call as soon as possible.
 */
export function createPoller(poll, intervalMs) {
  let [timer, isRunning, isWoken] = [0, false, false];

  async function wake() {
    clearTimeout(timer);
    isWoken = isRunning;
    if (isRunning || document.hidden || intervalMs() === null) return;
    isRunning = true;
    const startedAt = performance.now();
    try {
      await poll();
    } finally {
      isRunning = false;
      const remainingMs = (intervalMs() ?? 0) - (performance.now() - startedAt);
      timer = setTimeout(wake, isWoken ? 0 : Math.max(remainingMs, 20));
    }
  }

  document.addEventListener('visibilitychange', wake);
  return { wake };
}
