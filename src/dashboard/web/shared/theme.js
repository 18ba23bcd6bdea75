// The button that switches between the light and the dark theme.

import { html, setAttributes, svg } from './dom.js';

const STORAGE_KEY = 'raft-theme';

/**
 * Applies the stored choice, if there is one. Until the user chooses, the system decides.
 * @returns {HTMLButtonElement}
 */
export function createThemeButton() {
  const root = document.documentElement;
  const system = matchMedia('(prefers-color-scheme: dark)');
  const icon = svg('svg', { viewBox: '0 0 16 16', 'aria-hidden': 'true' },
    svg('circle', { cx: 8, cy: 8, r: 6.5, fill: 'none', stroke: 'currentColor' }),
    svg('path', { d: 'M8 1.5a6.5 6.5 0 0 1 0 13z', fill: 'currentColor' }));
  const button = html('button', { type: 'button', class: 'icon', 'data-theme-button': true }, icon);
  const otherTheme = () => {
    const isDark = root.dataset.theme ? root.dataset.theme === 'dark' : system.matches;
    return isDark ? 'light' : 'dark';
  };
  const updateLabel = () => {
    const label = `Switch to the ${otherTheme()} theme`;
    setAttributes(button, { 'aria-label': label, title: label });
  };

  withStorage((storage) => {
    const stored = storage.getItem(STORAGE_KEY);
    if (stored === 'light' || stored === 'dark') root.dataset.theme = stored;
  });
  button.addEventListener('click', () => {
    const theme = otherTheme();
    root.dataset.theme = theme;
    withStorage((storage) => storage.setItem(STORAGE_KEY, theme));
    updateLabel();
  });
  system.addEventListener('change', updateLabel);
  updateLabel();
  return button;
}

/**
 * @param {(storage: Storage) => void} use
 * @returns {void}
 */
function withStorage(use) {
  try {
    use(localStorage);
  } catch {
    // The browser denies this page storage, so the choice lasts until it is reloaded.
  }
}
