// The four parts of one member's file, before and after the latest event.
// @ts-check
import { html } from "../ui.js";
import { size } from "../format.js";
import { partsOf } from "../views/space.js";
import { isReplaced } from "./story.js";

/** @typedef {ReturnType<typeof partsOf>} Parts */

/** @type {(pages: import("./read.js").Pages) => Parts} */
const partsOfPages = ({ account, bytes, freeBytes }) => partsOf(account, bytes, bytes - freeBytes);

/** @param {{ parts: Parts, share: number }} props share is the length of the bar, from 0 to 1 */
const Bar = ({ parts, share }) => html`<div class="bar" role="img" aria-label=${parts.map((p) => p.title).join(", ")}
  style=${{ width: `${100 * share}%` }}>${parts.map(({ kind, value, title }) => html`
    <span key=${kind} class=${kind} title=${title} style=${{ flexGrow: value, minWidth: value ? "2px" : 0 }}></span>`)}
</div>`;

/** @param {import("./story.js").Story & { name: string }} props shows both states on the same scale */
export function Space({ now, before, name }) {
  const { count: pages, bytes, freeBytes, account, file } = now.pages, parts = partsOfPages(now.pages);
  const scale = Math.max(pages, before.pages.count), isNewFile = isReplaced({ now, before });
  const hasChanged = isNewFile || now.pages !== before.pages;
  const quota = Number(file.quota_bytes ?? 0);
  const isFullOfGaps = quota > 0 && bytes >= 0.9 * quota && freeBytes > bytes / 10;
  return html`<div class="part file-space">
    <h2>File <small>of ${name}: ${size(bytes)}</small></h2>
    <p class="four">${parts.map(({ kind, title }) => html`
      <span><span class="bar"><span class=${kind}></span></span> ${title}</span>`)}</p>
    <small>${hasChanged && "before"}</small>
    <div class="earlier">${hasChanged && html`
      <${Bar} parts=${partsOfPages(before.pages)} share=${before.pages.count / scale} />`}</div>
    <b>${isNewFile ? "new file" : "now"}</b><div class="account"><${Bar} parts=${parts} share=${pages / scale} /></div>
    <small class="outlook">${isFullOfGaps && html`<b>The quota counts the whole file,</b> with its free pages. `}
      ${account && `A defragmentation would leave about ${size(account.packed)}.`}</small>
  </div>`;
}
