// The parts of the view Storage. As in the scene "The pages of a file", solid blue marks what has just been written.
// @ts-check
import { html } from "../ui.js";
import { count, percent, plural, size } from "../format.js";
import { changesOf, leavesOf, savedOf, validOf } from "./read.js";
import { isRewritten } from "./story.js";

/**
 * @typedef {import("./story.js").Story} Story
 * @typedef {{ name: string, bytes: number, used: number, quota: number, alarms: string[] }} File
 *   bytes is 0 if the member does not answer
 */

const mostKeys = 7, mostRevisions = 4, mostNumbered = 24;

/** @param {Story} story shows the keys that have changed last */
export function Index({ now, before }) {
  const saved = savedOf(now), recent = [...new Set(changesOf(now).reverse().map((c) => c.key))].slice(0, mostKeys);
  const hidden = now.index.length - recent.length;
  const stateOf = (/** @type {number} */ r) => r > saved ? "unsaved" : r > before.revision ? "written" : "used";
  return html`<div class="part key-index"><h2>Index <small>in memory: key → revisions</small></h2>
    <dl>${now.index.filter(({ key }) => recent.includes(key)).map(({ key, changes }) => html`<div key=${key}>
      <dt title=${key}>${key}</dt>
      <dd>${changes.length > mostRevisions && html`<small>+${changes.length - mostRevisions}</small>`}
        ${changes.slice(-mostRevisions).map((c) => html`<span key=${c.revision} class=${stateOf(c.revision)}
          title=${c.isTombstone ? "tombstone" : c.value}>${c.revision}${c.isTombstone && "†"}</span>`)}</dd></div>`)}
    </dl>
    ${recent.length === 0 && html`<p class="muted">no keys</p>`}
    ${(hidden > 0 || now.isPartial) && html`
      <p class="muted">and ${now.isPartial ? "more" : plural(hidden, "more key")}</p>`}
    ${now.compacted > 0 && html`<p class="muted">compacted at ${count(now.compacted)}</p>`}</div>`;
}

/** @param {Story} story */
export function Tree({ now, before }) {
  const { metas, root, branches } = now.tree, leaves = leavesOf(now), older = now.pages.leaves - leaves.length;
  const valid = metas.indexOf(validOf(now.tree)), values = changesOf(now);
  const old = isRewritten({ now, before }) ? [] : leavesOf(before).map((leaf) => JSON.stringify(leaf));
  const isNew = (/** @type {object} */ leaf) => !old.includes(JSON.stringify(leaf));
  const path = leaves.some(isNew) ? "written" : "used"; // a commit copies all pages above a changed leaf
  /** @type {(page: number, state: string, content: unknown) => unknown} */
  const box = (page, state, content) => html`
    <a key=${page} class=${"node " + state} href=${`#/file?page=${page}`}>${content}</a>`;
  /** @param {import("./read.js").Change} change */
  const record = ({ revision, key, isTombstone }) => {
    const value = values.find((c) => c.revision === revision && c.key === key)?.value;
    return html`<code><b>${revision}${isTombstone && "†"}</b> ${key}${value && ` = ${value}`}</code>`;
  };
  return html`<div class="part page-tree"><h2>B+tree <small>in the file: revision → value</small></h2>
    <div class="meta-pages">${metas.map(({ commit }, i) =>
      box(i, i === valid ? `${path} valid` : "free", `meta ${i}: commit ${commit}`))}</div>
    ${box(root, `${path} inner`, `page ${root}: list of buckets`)}
    ${branches.map((page) => box(page, `${path} inner`, `page ${page}: branch`))}
    <ol>${older > 0 && html`<li class="older"><small>${plural(older, "older leaf", "older leaves")}</small></li>`}
      ${leaves.map((leaf) => html`<li key=${leaf.page}>${box(leaf.page || root, isNew(leaf) ? "written" : "used", html`
        <span>${leaf.page ? `leaf ${leaf.page}, ${size(leaf.bytes)}` : "leaf, inside the list"}</span>
        ${leaf.count > leaf.changes.length && html`<code>… ${leaf.count - leaf.changes.length} more</code>`}
        ${leaf.count === 0 && html`<code>empty</code>`}${leaf.changes.map(record)}`)}</li>`)}</ol></div>`;
}

const legend = { used: "in use", written: "just written", replaced: "just freed", free: "free" };

/** @param {Story & { name: string }} props */
export function Strip({ now, before, name }) {
  const { cells, perCell, count: pages, bytes, freeBytes } = now.pages;
  const old = isRewritten({ now, before }) ? [] : before.pages.cells;
  const states = cells.map((isUsed, i) => {
    const wasUsed = old[Math.floor(i * perCell / before.pages.perCell)];
    return isUsed ? (wasUsed ? "used" : "written") : wasUsed ? "replaced" : "free";
  });
  // A file that has just shrunk keeps its old scale, so that the difference is visible.
  const scale = Math.max(pages, before.pages.count, mostNumbered / 2), isNumbered = scale <= mostNumbered;
  const starts = [...states.keys()].filter((i) => isNumbered || states[i] !== states[i - 1]);
  const summary = `${count(pages)} pages, ${size(bytes)}, ${percent(freeBytes, bytes)} free`;
  return html`<div class="part page-strip"><h2>Pages <small>of ${name}: ${summary}</small></h2>
    <p>${Object.entries(legend).map(([state, words]) => html`<small><i class=${state}></i> ${words}</small>`)}</p>
    <div role="img" aria-label=${summary} style=${{ width: `${100 * pages / scale}%` }}>${starts.map((at, i) => html`
      <span class=${states[at]}
        style=${{ flexGrow: (starts[i + 1] ?? cells.length) - at }}>${isNumbered && at}</span>`)}
    </div></div>`;
}

/** @param {{ files: File[] }} props */
export function Files({ files }) {
  const alarms = [...new Set(files.flatMap((f) => f.alarms))];
  // Next to a quota of gigabytes, the files would be invisible.
  const largest = Math.max(1, ...files.map((f) => f.bytes)), near = Math.max(64 << 20, 4 * largest);
  const scale = 1.05 * Math.max(largest, ...files.map((f) => f.quota <= near ? f.quota : 0));
  const share = (/** @type {number} */ bytes) => `${100 * bytes / scale}%`;
  return html`<div class="part member-files"><h2>Files <small>and their quota</small></h2>
    ${files.map(({ name, bytes, used, quota }) => html`<div key=${name}>
      <p><b>${name}</b> ${bytes ? size(bytes) : "no answer"} ${quota > 0 && html`<small>of ${size(quota)}</small>`}</p>
      <div class="gauge" role="img" aria-label=${`${size(used)} in use`} title=${`${size(used)} in use`}>
        <span class="used" style=${{ width: share(used) }}></span>
        <span class="free" style=${{ width: share(bytes - used) }}></span>
        ${quota > 0 && quota <= scale && html`<i style=${{ left: share(quota) }}></i>`}</div></div>`)}
    ${alarms.length > 0 && html`<p class="alarm" role="alert"><b>▲ ${alarms.join(", ")}</b>: puts fail</p>`}</div>`;
}
