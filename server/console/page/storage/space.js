// The files in the view Storage: the four parts and the pages of one file, and the files of all members.
// @ts-check
import { html } from "../ui.js";
import { count, percent, size } from "../format.js";
import { partsOf } from "../views/space.js";
import { isReplaced } from "./story.js";

/**
 * @typedef {import("./story.js").Story} Story
 * @typedef {import("./files.js").File} File
 * @typedef {ReturnType<typeof partsOf>} Parts
 */

const mostNumbered = 24;

/** @type {(pages: import("./read.js").Pages) => Parts} */
const partsOfPages = ({ account, bytes, freeBytes }) => partsOf(account, bytes, bytes - freeBytes);

/** @param {{ parts: Parts, share: number }} props share is the length of the bar, from 0 to 1 */
const Bar = ({ parts, share }) => html`<div class="bar" role="img" aria-label=${parts.map((p) => p.title).join(", ")}
  style=${{ width: `${100 * share}%` }}>${parts.map(({ kind, value, title }) => html`
    <span key=${kind} class=${kind} title=${title} style=${{ flexGrow: value, minWidth: value ? "2px" : 0 }}></span>`)}
</div>`;

/** @param {Story & { name: string }} props shows a file before and after the latest event, on the same scale */
export function Space({ now, before, name }) {
  const { count: pages, bytes, freeBytes } = now.pages, parts = partsOfPages(now.pages);
  const scale = Math.max(pages, before.pages.count, mostNumbered / 2), isNewFile = isReplaced({ now, before });
  const hasChanged = isNewFile || now.pages !== before.pages;
  return html`<div class="part file-space">
    <h2>File <small>of ${name}: ${size(bytes)}</small></h2>
    <p class="four" title="Estimated from a sample of the pages"><small>about</small>
      ${parts.map(({ kind, title }) => html`
        <span><span class="bar"><span class=${kind}></span></span> ${title}</span>`)}</p>
    <small>${hasChanged && "before"}</small>
    <div class="earlier">${hasChanged && html`
      <${Bar} parts=${partsOfPages(before.pages)} share=${before.pages.count / scale} />`}</div>
    <b>${isNewFile ? "new file" : "now"}</b><div class="account"><${Bar} parts=${parts} share=${pages / scale} /></div>
    <small>pages</small>
    <${Strip} now=${now.pages} old=${isNewFile ? undefined : before.pages} scale=${scale} />
    <p class="paged states"><small>${count(pages)} pages in file order, ${percent(freeBytes, bytes)} free</small>
      ${Object.entries(states).map(([state, words]) => html`<small><i class=${state}></i> ${words}</small>`)}</p>
  </div>`;
}

const states = { used: "in use", written: "just written", replaced: "just freed", free: "free" };

/** @param {{ now: import("./read.js").Pages, old?: import("./read.js").Pages, scale: number }} props */
function Strip({ now: { cells, perCell, count: pages }, old, scale }) {
  const all = cells.map((isUsed, i) => {
    const wasUsed = old?.cells[Math.floor(i * perCell / old.perCell)];
    return isUsed ? (wasUsed ? "used" : "written") : wasUsed ? "replaced" : "free";
  });
  const isNumbered = scale <= mostNumbered, starts = [...all.keys()].filter((i) => isNumbered || all[i] !== all[i - 1]);
  return html`<div class="paged page-strip" role="img" aria-label="The pages in file order"
    style=${{ width: `${100 * pages / scale}%` }}>${starts.map((at, i) => html`
    <span class=${all[at]} style=${{ flexGrow: (starts[i + 1] ?? cells.length) - at }}>${isNumbered && at}</span>`)}
  </div>`;
}

/** @param {{ files: File[] }} props */
export function Files({ files }) {
  const alarms = [...new Set(files.flatMap((f) => f.alarms))];
  // Next to a quota of gigabytes, the files would be invisible.
  const largest = Math.max(1, ...files.map((f) => f.bytes)), near = Math.max(64 << 20, 4 * largest);
  const scale = 1.05 * Math.max(largest, ...files.map((f) => f.quota <= near ? f.quota : 0));
  return html`<div class="part member-files"><h2>Files <small>and their quota</small></h2>
    ${files.map(({ name, bytes, used, quota, account }) => html`<div key=${name}>
      <p><b>${name}</b> ${bytes ? size(bytes) : "no answer"} ${quota > 0 && html`<small>of ${size(quota)}</small>`}</p>
      <div class="gauge">${bytes > 0 && html`<${Bar} parts=${partsOf(account, bytes, used)} share=${bytes / scale} />`}
        ${quota > 0 && quota <= scale && html`<i style=${{ left: `${100 * quota / scale}%` }}></i>`}</div></div>`)}
    ${alarms.length > 0 && html`<p class="alarm" role="alert"><b>▲ ${alarms.join(", ")}</b>: puts fail</p>`}</div>`;
}
