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

/** @param {string} line returns a command whose lines break only between words, and not at the dashes of a flag */
export const commandText = (line) =>
  element("code", {}, ...line.split(/( )/).map((word) => word === " " ? word : element("span", {}, word)));

/**
 * marked returns the nodes for a text with **bold**, *emphasis* and `code`.
 * @param {string} text
 * @param {(text: string) => Node} [code] returns the node for a piece of code
 */
export const marked = (text, code = commandText) =>
  text.split(/(`[^`]+`|\*\*[^*]+\*\*|\*\w+\*)/).map((piece, i) => {
    if (i % 2 === 0) return piece;
    if (piece.startsWith("`")) return code(piece.slice(1, -1));
    return element(piece.startsWith("**") ? "strong" : "em", {}, piece.replaceAll("*", ""));
  });

/** @type {(text: string, code?: (text: string) => Node) => HTMLElement[]} is marked for several paragraphs */
export const paragraphs = (text, code) =>
  text.split("\n\n").filter(Boolean).map((paragraph) => element("p", {}, ...marked(paragraph, code)));
