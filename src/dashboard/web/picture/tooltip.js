// Shows the `data-tip` of the element that is hovered or focused, without the delay of `title`.

import { html, setText } from '../shared/dom.js';
import { setVariables } from './elements.js';

const MARGIN_PX = 8;

/**
 * @param {HTMLElement} root
 * @returns {{refresh: () => void}} `refresh` follows a change of the text.
 */
export function createTooltip(root) {
  const element = html('div', { class: 'board-tip', role: 'tooltip', hidden: true });
  /** @type {Element | null} */
  let anchor = null;

  /** @param {EventTarget | null} target */
  function show(target) {
    anchor = target instanceof Element ? target.closest('[data-tip]') : null;
    element.hidden = !anchor;
    if (!anchor) return;
    setText(element, anchor.getAttribute('data-tip') ?? '');
    const [box, { width, height }] = [anchor, element].map((it) => it.getBoundingClientRect());
    const left = Math.min(box.left + (box.width - width) / 2, innerWidth - width - MARGIN_PX);
    const above = box.top - height - MARGIN_PX;
    const top = above > 0 ? above : box.bottom + MARGIN_PX;
    setVariables(element, { left: `${Math.max(left, MARGIN_PX)}px`, top: `${top}px` });
  }

  root.append(element);
  // Not `pointerover`, which also fires when a message passes below a resting pointer.
  for (const type of ['pointermove', 'pointerdown']) {
    root.addEventListener(type, (event) => show(event.target));
  }
  root.addEventListener('focusin', ({ target }) => {
    if (target instanceof Element && target.matches(':focus-visible')) show(target);
  });
  for (const type of ['pointerleave', 'focusout']) root.addEventListener(type, () => show(null));
  root.addEventListener('keydown', (event) => event.key === 'Escape' && show(null));

  return {
    refresh() {
      if (!anchor) return;
      const text = anchor.isConnected ? anchor.getAttribute('data-tip') : null;
      if (text !== element.textContent) show(text ? anchor : null);
    },
  };
}
