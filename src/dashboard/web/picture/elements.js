// Helpers for updating elements in place.

/**
 * Makes the elements of `views` the children of `parent`, one for each key and in that order.
 * A view that stays is not moved unless the order changes, so it keeps its focus.
 * @template K
 * @template {{element: Element}} V
 * @param {Element} parent
 * @param {Map<K, V>} views
 * @param {K[]} keys
 * @param {(key: K) => V} create
 * @returns {V[]}
 */
export function reconcile(parent, views, keys, create) {
  const wanted = new Set(keys);
  for (const [key, view] of views) {
    if (wanted.has(key)) continue;
    view.element.remove();
    views.delete(key);
  }
  let next = parent.firstElementChild;
  return keys.map((key) => {
    const view = views.get(key) ?? create(key);
    views.set(key, view);
    if (view.element === next) next = next.nextElementSibling;
    else parent.insertBefore(view.element, next);
    return view;
  });
}

/**
 * Changes the CSS custom properties that differ. The names are given without `--`.
 * @param {HTMLElement | SVGElement} element
 * @param {Record<string, string | number>} variables
 * @returns {void}
 */
export function setVariables({ style }, variables) {
  for (const [name, value] of Object.entries(variables)) {
    const [property, text] = [`--${name}`, String(value)];
    if (style.getPropertyValue(property) !== text) style.setProperty(property, text);
  }
}

/**
 * Calls `action` on a click, Enter or Space. SVG has no button element that would do so.
 * @param {GlobalEventHandlers} element
 * @param {() => void} action
 * @returns {void}
 */
export function onActivate(element, action) {
  element.addEventListener('click', action);
  element.addEventListener('keydown', (event) => {
    if (event.key !== 'Enter' && event.key !== ' ') return;
    event.preventDefault();
    event.stopPropagation();
    action();
  });
}

/**
 * Reports the size of `element` in rem whenever it changes, except while it is hidden.
 * @param {Element} element
 * @param {(width_rem: number, height_rem: number) => void} report
 * @returns {void}
 */
export function onResize(element, report) {
  new ResizeObserver(([{ contentRect: { width, height } }]) => {
    const rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
    if (width > 0 && height > 0) report(width / rem, height / rem);
  }).observe(element);
}
