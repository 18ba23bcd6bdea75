// The buttons of the teaching controls.

import { html, setAttributes, setText } from '../../shared/dom.js';

/**
 * What a button says and does at the moment. Without `run` it is disabled.
 * @typedef {{label: string, title: string, run: (() => unknown) | false}} Action
 */

/**
 * A button that keeps the focus while its action changes or is disabled.
 * @param {string} name
 * @param {string} [className]
 * @returns {{element: HTMLButtonElement, set: (action: Action) => void}}
 */
export function createAction(name, className) {
  const element = html('button', { type: 'button', class: className, 'data-action': name });
  /** @type {Action['run']} */
  let current = false;
  element.addEventListener('click', () => current && current());
  return {
    element,
    set({ label, title, run }) {
      current = run;
      setText(element, label);
      setAttributes(element, { title, 'aria-disabled': !run && 'true' });
    },
  };
}

/**
 * A row of values. The pressed one is what the cluster reports, and not what was clicked last.
 * @param {string} label
 * @param {number[]} values
 * @param {(value: number) => string} format
 * @param {(value: number) => void} onChoose
 * @returns {{element: HTMLElement, set: (actual: number[], isEnabled: boolean) => void}}
 */
export function createChoice(label, values, format, onChoose) {
  const buttons = values.map((value) => {
    const button = html('button', { type: 'button' }, format(value));
    button.addEventListener('click', () => {
      if (!button.hasAttribute('aria-disabled')) onChoose(value);
    });
    return button;
  });
  const other = html('span', { class: 'badge', hidden: true });
  const element = html('div', { class: 'choice', role: 'group', 'aria-label': label },
    html('span', { class: 'choice-label' }, label, other),
    html('span', { class: 'choice-values' }, ...buttons));
  return {
    element,
    set(actual, isEnabled) {
      buttons.forEach((button, position) => setAttributes(button, {
        'aria-pressed': String(actual.includes(values[position])),
        'aria-disabled': !isEnabled && 'true',
      }));
      const others = actual.filter((value) => !values.includes(value));
      setText(other, others.map(format).join(', '));
      setAttributes(other, { hidden: others.length === 0 });
    },
  };
}
