// The history of a few keys in large letters. Its symbols are those of the view History.
import { html } from "../ui.js";
import { generationsOf, inForce } from "../views/timeline.js";

const width = 1000, left = 130, top = 44, bottom = 34; // in the units of the drawing
const rowsHeight = 270;

// layoutOf returns the keys and the last revision of all frames, so that nothing changes its place during a scene.
export function layoutOf(frames) {
  const changes = frames.flatMap((f) => f.history.changes).sort((a, b) => a.revision - b.revision);
  const hasWatcher = frames.some((f) => f.watcher);
  return { keys: [...new Set(changes.map((c) => c.key))], last: frames.at(-1).history.current + (hasWatcher ? 1 : 0), versions: !hasWatcher };
}

export function History({ frame: { history: { current, compacted, changes }, read, watcher }, layout: { keys, last, versions } }) {
  const column = (width - left) / last, row = rowsHeight / keys.length;
  const x = (revision) => left + (revision - 0.5) * column, edge = (revision) => x(revision) - column / 2;
  const revisions = Array.from({ length: current }, (_, i) => i + 1);
  return html`<svg class="keys-drawing" viewBox=${`0 0 ${width} ${top + rowsHeight + bottom}`} role="img" aria-label="The history of the keys">
    <text class="axis" x="0" y="28">revision</text>
    ${compacted > 0 && html`<g class="compacted"><rect x=${left} y=${top} width=${edge(compacted) - left} height=${rowsHeight} />
      <text x=${left + 10} y=${top + rowsHeight - 12}>compacted</text></g>`}
    ${read && html`<rect class="reading" x=${edge(read.revision)} width=${column} height=${top + rowsHeight} />`}
    ${revisions.map((r) => html`<g key=${r} class="tick">${r >= compacted && html`<line x1=${edge(r)} x2=${edge(r)} y1=${top} y2=${top + rowsHeight} />`}
      <text class=${r === current ? "current" : ""} x=${x(r)} y="28">${r}</text></g>`)}
    ${keys.map((key, i) => html`<${Key} key=${key} name=${key} changes=${changes.filter((c) => c.key === key)} x=${x} y=${top + (i + (versions ? 0.38 : 0.62)) * row}
      end=${edge(current + 1)} read=${read?.key === key ? read.revision : 0} versions=${versions} />`)}
    ${watcher && html`<text class="needs" x=${x(watcher.next) + 8} y=${top + rowsHeight + 26}>the watcher needs ${watcher.next} ▲</text>`}
  </svg>`;
}

function Key({ name, changes, x, y, end, read, versions }) {
  if (!changes.length) return null;
  const found = read && inForce(changes, read);
  return html`<g data-key=${name}>
    <text class="key" x="0" y=${y} dy="0.35em">${name}</text>
    ${generationsOf(changes).map((g) => html`<line class="life" x1=${x(g.changes[0].revision)} x2=${g.end ? x(g.end) : end} y1=${y} y2=${y} />`)}
    ${changes.map((c) => html`<g key=${c.revision} data-revision=${c.revision} transform=${`translate(${x(c.revision)} ${y})`}
      class=${"change " + (c.deletion ? "deleted" : c.version === 1 ? "created" : "put") + (c === found ? " read" : "")}>
      ${c.deletion ? html`<path d="M-10 -10l20 20m0 -20l-20 20" />` : html`<circle r="10" />`}
      <text class="content-of" y="-20">${c.deletion ? "deleted" : c.value}</text>
      ${versions && !c.deletion && html`<text class="fact" y="38">version ${c.version}</text> <text class="fact" y="62">created at ${c.created}</text>`}</g>`)}
  </g>`;
}
