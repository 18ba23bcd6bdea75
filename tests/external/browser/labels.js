// Finds texts that cover each other, as the browser has laid them out.

/**
 * Runs in the page.
 * @param {Element} root
 * @returns {string[]} A line for each two visible texts below `root` that overlap, and for each
 *   label of a message or a link that lies on a server's disc.
 */
export function overlappingLabels(root) {
  /** @typedef {{left: number, right: number, top: number, bottom: number}} Edges */
  /** @type {(a: Edges, b: Edges) => Edges} */
  const common = (a, b) => ({
    left: Math.max(a.left, b.left),
    right: Math.min(a.right, b.right),
    top: Math.max(a.top, b.top),
    bottom: Math.min(a.bottom, b.bottom),
  });
  /** @type {(box: Edges) => boolean} */
  const hasArea = (box) => box.right - box.left > 1 && box.bottom - box.top > 1;

  /** @type {{node: Node, parent: Element, box: Edges}[]} */
  const labels = [];
  const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    const parent = node.parentElement;
    if (!parent?.checkVisibility({ visibilityProperty: true })) continue;
    if (parent.closest('.visually-hidden, [role=tooltip], details:not([open]) > p')) continue;
    const range = document.createRange();
    range.selectNodeContents(node);
    for (const { left, right, top, bottom, height } of range.getClientRects()) {
      // A line's box is higher than its letters.
      let box = { left, right, top: top + 0.15 * height, bottom: bottom - 0.15 * height };
      for (let it = parent; it !== root; it = it.parentElement ?? root) {
        // `checkVisibility` misses an SVG group that is not displayed.
        const { overflow, display } = getComputedStyle(it);
        if (display === 'none') box.right = box.left;
        if (overflow !== 'visible') box = common(box, it.getBoundingClientRect());
      }
      if (hasArea(box)) labels.push({ node, parent, box });
    }
  }

  const discs = [...root.querySelectorAll('.ring-disc')].map((it) => it.getBoundingClientRect());
  /** @type {(box: Edges) => boolean} */
  const isOnDisc = (box) => discs.some(({ x, y, width }) => {
    const [middleX, middleY] = [x + width / 2, y + width / 2];
    const dx = Math.max(box.left - middleX, middleX - box.right, 0);
    return Math.hypot(dx, Math.max(box.top - middleY, middleY - box.bottom, 0)) < width / 2;
  });
  const OUTSIDE = '.ring-message, .ring-link, .ring-detail, .ring-notes';
  return labels.flatMap(({ node, parent, box }, i) => [
    ...labels.slice(0, i).filter((it) => it.node !== node && hasArea(common(it.box, box)))
      .map((it) => `“${node.textContent}” covers “${it.node.textContent}”`),
    ...(parent.closest(OUTSIDE) && isOnDisc(box) ? [`“${node.textContent}” covers a server`] : []),
  ]);
}
