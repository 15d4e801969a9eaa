// The index, the tree and the pages of a database file. storage.go in the recorder of the scenes defines the data.
// @ts-check
import { html } from "../ui.js";
import { percent, size } from "../format.js";

/**
 * @typedef {{page: number, first?: number, last?: number}} TreePage
 * @typedef {{page: number, count: number, state: string}} Run
 * @typedef {{key: string, revisions: number[]}} Indexed
 * @typedef {{index: Indexed[], metas: {commit: number, root: number}[], levels: TreePage[][], runs: Run[], pages: number, pageSize: number, focus?: string}} Stored
 * @typedef {{storage: Stored, read?: {key: string}}} StorageFrame
 */

const width = 1000, treeLeft = 290, middle = (treeLeft + width) / 2; // in the units of the drawing
const row = 52, box = 32, stripTop = 268, stripHeight = 38;
const mostNumbered = 28; // pages of a file whose numbers fit into the strip

/** @type {[string, string, number][]} */
const legend = [["used", "in use", 0], ["written", "just written", 140], ["replaced", "just replaced", 340], ["free", "free", 550], ["kept", "kept for a reader", 670]];

// On an upright phone, the index is above the tree, so that the letters can be larger. scenes.css has the same condition.
const upright = matchMedia("(max-aspect-ratio: 1) and (max-width: 820px)");

/** @param {{frame: StorageFrame, frames: StorageFrame[]}} props */
export function Storage({ frame: { storage, read }, frames }) {
  const wanted = storage.index.find((entry) => entry.key === read?.key)?.revisions.at(-1) ?? 0;
  // All states of a file have the same scale, so that its growth is visible.
  const longest = Math.max(...frames.map((f) => f.storage.pages).filter((pages) => pages > mostNumbered === storage.pages > mostNumbered));
  const [left, down] = upright.matches ? [treeLeft, 170] : [0, 0], height = upright.matches ? 550 : 348;
  return html`<svg class=${`keys-drawing storage on-${storage.focus ?? "all"}`} viewBox=${`0 0 ${width - left} ${height}`} role="img" aria-label="The index and the pages of the file">
    <${Index} index=${storage.index} wanted=${wanted} />
    <g transform=${`translate(${-left} ${down})`}><${Tree} storage=${storage} wanted=${wanted} /></g>
    <g transform=${`translate(0 ${down})`}><${Strip} storage=${storage} unit=${(width - left - 2) / longest} />
      ${legend.map(([state, words, x]) => html`<g class=${state} transform=${upright.matches && x > 600 ? "translate(0 32)" : `translate(${x} 0)`}>
        <rect x="1" y="322" width="26" height="22" /><text class="aside" x="36" y="340">${words}</text></g>`)}</g>
    <pattern id="hatched" width="9" height="9" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><line y2="9" /></pattern>
  </svg>`;
}

/** @param {{index: Indexed[], wanted: number}} props wanted is the revision that a client reads, or 0. */
function Index({ index, wanted }) {
  return html`<g class="index"><text class="aside" y="22">index, in memory</text>
    ${index.map(({ key, revisions }, i) => html`<g transform=${`translate(0 ${64 + 40 * i})`}><text class="key">${key}</text>
      <text x="72">${revisions.map((r) => html`<tspan class=${r === wanted ? "wanted" : ""}>${r}</tspan>${" "}`)}</text></g>`)}</g>`;
}

/** @param {{storage: Stored, wanted: number}} props */
function Tree({ storage: { metas, levels, runs, pageSize }, wanted }) {
  const valid = metas[1].commit > metas[0].commit ? 1 : 0, metaAt = [middle - 180, middle + 180];
  return html`<g class="metas">${metas.map(({ commit, root }, i) => html`<g class=${i === valid ? `meta valid ${wanted ? "wanted" : ""}` : "meta"}>
      ${i === valid && html`<line x1=${metaAt[i]} y1=${box} x2=${middle} y2=${row} />`}
      <rect x=${metaAt[i] - 172} y="1" width="344" height=${box} /><text x=${metaAt[i]} y="24">meta ${i}: commit ${commit} → page ${root}</text></g>`)}</g>
    <g class="tree">${levels.map((level, depth) => level.map(({ page, first = 0, last = 0 }, i) => {
      const each = (width - treeLeft) / Math.max(3, level.length), x = middle + (i - (level.length - 1) / 2) * each, y = row * (depth + 1);
      const run = runs.find((r) => r.page === page), half = first ? each / 2 - 6 : 140, count = run?.count ?? 1;
      const isOnPath = wanted > 0 && (!first || first <= wanted && wanted <= last);
      return html`<g class=${`tree-page ${run?.state} ${isOnPath ? "wanted" : ""}`}>
        ${depth > 0 && html`<line x1=${middle} y1=${y - row + box} x2=${x} y2=${y} />`}
        <rect x=${x - half} y=${y} width=${2 * half} height=${first ? box + 26 : box} />
        <text x=${x} y=${y + 23}>${count > 1 ? `leaf of ${size(count * pageSize)}` : `page ${page}: ${first ? "leaf" : depth ? "branch" : "root"}`}</text>
        ${first > 0 && html`<text x=${x} y=${y + 48}>${first === last ? `revision ${first}` : `${level.length > 3 ? "rev." : "revisions"} ${first}–${last}`}</text>`}</g>`;
    }))}</g>`;
}

/** @param {{storage: Stored, unit: number}} props unit is the width of a page. */
function Strip({ storage: { runs, pages, pageSize }, unit }) {
  const all = [{ page: 0, count: 1, state: "used" }, { page: 1, count: 1, state: "used" }, ...runs];
  const used = all.filter((r) => r.state === "used" || r.state === "written").reduce((sum, r) => sum + r.count, 0);
  const isNumbered = pages <= mostNumbered;
  const free = isNumbered ? Array.from({ length: pages }, (_, page) => ({ page, count: 1, state: "free" })).filter((f) => !all.some((r) => r.page === f.page))
    : [{ page: 0, count: pages, state: "free" }];
  return html`<g class="strip"><text class="aside" y=${stripTop - 12}>the file: ${size(pages * pageSize)}, ${percent(pages - used, pages)} unused</text>
    ${[...free, ...all].map(({ page, count, state }) => html`<g class=${state}><rect x=${1 + page * unit} y=${stripTop} width=${count * unit} height=${stripHeight} />
      ${(isNumbered || state !== "free" && count * unit > 45) && html`<text x=${1 + (page + count / 2) * unit} y=${stripTop + 26}>${isNumbered ? page : Math.round(count * pageSize / 2 ** 20) + " MiB"}</text>`}</g>`)}</g>`;
}
