// A view that shows only a part of a list says so, and says which part.
// @ts-check
import { html } from "./ui.js";
import { count, plural } from "./format.js";

/**
 * @typedef {object} Extent
 * @property {number} shown
 * @property {string} noun for one item
 * @property {string} which describes the part; "%" stands for the number and the noun, as in "the latest %"
 * @property {number | string} [total] the length of the whole list, if it is known
 * @property {boolean} [hasMore] whether there are more items, if their number is unknown
 */

/** @type {(extent: Extent) => boolean} */
const isPartial = ({ shown, total = 0, hasMore = false }) => hasMore || Number(total) > shown;

/** @type {(extent: Extent) => string} returns "3 keys", or for example "the first 20 keys of 300" */
export function extentText(extent) {
  const { shown, noun, which, total } = extent, items = plural(shown, noun);
  if (!isPartial(extent)) return items;
  return which.replace("%", items) + (total ? `, out of ${count(total)}` : " (there are more)");
}

/** @type {(extent: Extent) => unknown} Excerpt follows a list. It shows nothing if the list is complete. */
export const Excerpt = (extent) => isPartial(extent)
  && html`<p class="muted excerpt">This shows only ${extentText(extent)}.</p>`;
