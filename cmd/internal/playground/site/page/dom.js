// Elements. All text goes into text nodes, so nothing from a link or from the cluster is ever parsed as HTML.

/**
 * byID returns the element with an ID, which must have the given class.
 * @template {HTMLElement} T
 * @param {string} id
 * @param {new () => T} kind
 */
export function byID(id, kind) {
  const found = document.getElementById(id);
  if (found instanceof kind) return found;
  throw new Error(`the page has no element ${id}`);
}

/**
 * @template {keyof HTMLElementTagNameMap} K
 * @param {K} tag
 * @param {Partial<HTMLElementTagNameMap[K]>} properties
 * @param {(Node | string)[]} children
 * @returns {HTMLElementTagNameMap[K]}
 */
export function element(tag, properties, ...children) {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}
