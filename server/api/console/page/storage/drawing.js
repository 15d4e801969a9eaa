// The index and the B+tree in the view File. The class "written" marks what has just been written, and "wanted" the way
// of a get.
// @ts-check
import { html } from "../ui.js";
import { Action } from "../action.js";
import { count, plural, size } from "../format.js";
import { changesOf, mostShownKeys, recentOf } from "./keys.js";
import { isEqual, savedOf, validOf } from "./read.js";
import { isReplaced } from "./story.js";
import { around, compare, newest } from "./tree.js";

/**
 * @typedef {import("./story.js").Story} Story
 * @typedef {import("./keys.js").Change} Change
 */

const mostRevisions = 4;

/** @param {Story & { get: (key: string) => void }} props shows the keys that have changed last */
export function Index({ now, before, get }) {
  const { entries, isPartial } = now.index, { way } = now, saved = savedOf(now.tree);
  const read = entries.filter(({ encoded }) => encoded === way?.get.key);
  const shown = [...new Set([...read, ...recentOf(entries)])].slice(0, mostShownKeys);
  const hidden = entries.length - shown.length;
  /** @param {Change} change */
  const chip = (change) => {
    const { revision, isHistory, isTombstone, value } = change;
    const state = isHistory ? "old" : revision > before.head.revision && revision <= saved ? "written" : "used";
    const classes = [state, revision > saved && "unsaved", change === way?.change && "wanted"].filter(Boolean);
    return html`<span key=${revision} class=${classes.join(" ")}
      title=${isTombstone ? "tombstone" : value}>${revision}${isTombstone && "†"}</span>`;
  };
  /** @param {import("./keys.js").Entry} entry */
  const row = (entry) => {
    const { key, encoded, changes, isCut } = entry, isRead = read.includes(entry);
    const { start, end } = around(changes, isRead && way?.change || newest, mostRevisions);
    return html`<div key=${encoded} class=${isRead ? "read" : ""}>
      <dt><${Action} class="quiet" title=${`Get ${key}`} act=${() => get(encoded)}>${key}</${Action}></dt>
      <dd>${(start > 0 || isCut) && html`<small>${isCut ? "…" : `+${start}`}</small>`}
        ${changes.slice(start, end).map(chip)}
        ${end < changes.length && html`<small>+${changes.length - end}</small>`}</dd></div>`;
  };
  return html`<div class="part paged key-index"><h2>Index <small>in memory: key → revisions</small></h2>
    ${shown.length > 0 ? html`<dl>${entries.filter((entry) => shown.includes(entry)).map(row)}</dl>`
      : html`<p class="muted">no keys</p>`}
    ${hidden > 0 && html`<p class="muted">and ${isPartial ? "more keys" : plural(hidden, "more key")}</p>`}
    ${now.head.compacted > 0 && html`<p class="muted">compacted at ${count(now.head.compacted)}</p>`}</div>`;
}

/** @param {Story} story shows the path of a get, or else that to the newest leaves */
export function Tree({ now, before }) {
  const { metas } = now.head, valid = metas.indexOf(validOf(now.head)), changes = changesOf(now.index);
  const { root, branches, leaves, hasOlder, hasNewer, isOvertaken } = now.way?.tree ?? now.tree;
  const wanted = now.way?.tree && now.way.change, old = isReplaced({ now, before }) ? [] : before.tree.leaves;
  /** @type {(record: import("./tree.js").Record) => boolean} */
  const isWanted = (record) => wanted ? compare(record, wanted) === 0 : false;
  /** @type {(leaf: import("./tree.js").Leaf) => string} */
  const stateOf = (leaf) => leaf.records.some(isWanted) ? "used wanted"
    : now.way || old.some((other) => isEqual(other, leaf)) ? "used" : "written";
  // A commit copies all pages above a changed leaf.
  const path = wanted ? "used wanted" : leaves.map(stateOf).includes("written") ? "written" : "used";
  /** @type {(page: number, state: string, content: unknown) => unknown} */
  const box = (page, state, content) => html`
    <a key=${page} class=${"node " + state} href=${`#/file?page=${page}`}>${content}</a>`;
  /** @param {import("./tree.js").Record} record */
  const line = (record) => {
    const { value, isHistory } = changes.find((c) => compare(c, record) === 0) ?? {};
    return html`<code class=${isWanted(record) ? "wanted" : ""}><b class=${isHistory ? "old" : ""}>
      ${record.revision}${record.isTombstone && "†"}</b> ${record.key}${value && ` = ${value}`}</code>`;
  };
  /** @param {number} n */
  const more = (n) => n > 0 && html`<code>… ${n} more</code>`;
  /** @param {import("./tree.js").Leaf} leaf */
  const content = ({ page, bytes, count: records, skipped, records: shown }) => html`
    <span>${page ? `leaf ${page}, ${size(bytes)}` : "leaf, inside the list"}</span>
    ${more(skipped)}${shown.map(line)}${more(records - skipped - shown.length)}
    ${records === 0 && html`<code>empty</code>`}`;
  const older = hasNewer ? "older leaves" : plural(now.pages.leaves - leaves.length, "older leaf", "older leaves");
  const place = isOvertaken ? "at an earlier commit" : "in the file";
  return html`<div class="part paged page-tree"><h2>B+tree <small>${place}: revision → value</small></h2>
    <div class="meta-pages">${metas.map(({ commit }, i) =>
      box(i, i === valid ? `${path} valid` : "free", `meta ${i}: commit ${commit}`))}</div>
    ${box(root, `${path} inner`, `page ${root}: list of buckets`)}
    ${branches.map(({ page, from, child }) =>
      box(page, `${path} inner`, `page ${page}: branch${wanted ? `, from ${from} → page ${child}` : ""}`))}
    <ol>${hasOlder && html`<li class="others"><small>${older}</small></li>`}
      ${leaves.map((leaf) => html`<li key=${leaf.page}>${box(leaf.page || root, stateOf(leaf), content(leaf))}</li>`)}
      ${hasNewer && html`<li class="others"><small>newer leaves</small></li>`}</ol></div>`;
}
