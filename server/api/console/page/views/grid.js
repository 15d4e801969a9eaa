// The grid of the history in SVG, with keys as rows and revisions as columns.
import { html, useEffect, useLayoutEffect, useMemo, useRef, useState } from "../ui.js";
import { show } from "../bytes.js";
import { count, plural } from "../format.js";
import { ends, shorten } from "../names.js";
import { generationsOf, inForce, removedAt } from "./timeline.js";

export function Grid({ rows, columns, axis, names, scale, change, select, reading, read, floor, line, compactAt, current, watchers }) {
  const box = useRef();
  const high = 34 * scale, height = rows.length * high;
  const [following, follow] = useState(true); // keep the latest revision visible until the user scrolls away from it
  const [left, setLeft] = useState(0); // the width of the part that is scrolled out of view
  /** @param {{ target: HTMLElement }} event */
  const scrolled = ({ target: { scrollLeft, clientWidth, scrollWidth } }) => {
    follow(scrollLeft + clientWidth >= scrollWidth - 8);
    setLeft(scrollLeft);
  };
  useLayoutEffect(() => {
    if (following) box.current.scrollLeft = box.current.scrollWidth;
  }, [axis.width, current]);

  // Scroll the selected change into view if it has the focus. It must not be hidden by the sticky header and names.
  useEffect(() => {
    if (!change || !box.current.contains(document.activeElement)) return;
    const b = box.current, x = axis.middle(change.revision), y = rows.findIndex((r) => r.changes.includes(change)) * high;
    const seen = b.clientWidth - names, head = 46 * scale;
    if (x < b.scrollLeft + 30) b.scrollLeft = x - 60;
    else if (x > b.scrollLeft + seen - 60) b.scrollLeft = x - seen + 90;
    if (y < b.scrollTop) b.scrollTop = y;
    else if (y + high > b.scrollTop + b.clientHeight - head) b.scrollTop = y + high - b.clientHeight + head + 4;
  }, [change?.id]);

  const press = (e) => {
    const to = target(e.key, rows, change);
    if (e.key === "Escape" && change) select(null);
    else if (e.key === "Enter" && change) document.querySelector(".panel .selected :is(.content, .actions button)")?.focus();
    else if (to) select(to.id);
    else return;
    e.preventDefault();
    e.stopPropagation();
  };
  const common = useMemo(() => commonPrefix(rows.map((r) => r.text)), [rows]);
  const letters = Math.floor((names - 24 * scale) / (7.3 * scale));
  const labels = useMemo(() => shorten(rows.map((r) => r.text.slice(common.length)), letters), [rows, letters]);
  const cell = (c) => "change-" + c.id.replace(/[^A-Za-z0-9]/g, "-");
  return html`<div class="grid" ref=${box} onScroll=${scrolled}>
    <div class="sheet" style=${{ width: `${names + axis.width}px`, gridTemplateColumns: `${names}px 1fr` }}>
      <div class="corner" title=${common}>revision<br />${common && html`<code>${ends(common, letters)}</code>`}</div>
      <${Ruler} ...${{ columns, axis, reading, read, floor, line, compactAt, current, watchers, rows, names }} />
      <ul class="names" aria-hidden="true">${rows.map((r, i) => html`<li key=${r.id} title=${r.name}
        style=${{ height: `${high}px`, lineHeight: `${high}px` }}>${labels[i]}</li>`)}</ul>
      <svg width=${axis.width} height=${height} tabindex="0" role="listbox" aria-label="Changes. Use the arrow keys to move, and Enter to go to the actions."
        aria-activedescendant=${change ? cell(change) : null} onKeyDown=${press}
        onFocus=${(e) => !change && rows[0] && e.target.matches(":focus-visible") && select(rows[0].changes.at(-1)?.id)}>
        <${Backdrop} ...${{ columns, axis, height, floor, line, reading }} />
        ${rows.map((r, i) => html`<${Row} key=${r.id}
          ...${{ row: r, axis, scale, line, reading, floor, select, cell, left }}
          y=${(i + 0.5) * high} selected=${r.changes.includes(change) ? change : null} />`)}
      </svg>
    </div>
  </div>`;
}

// commonPrefix returns the common prefix of all names, up to and including the last "/".
function commonPrefix(names) {
  if (names.length < 2) return "";
  const [first, last] = [names[0], names.at(-1)]; // they are sorted
  let n = 0;
  while (n < first.length && first[n] === last[n]) n++;
  return first.slice(0, first.lastIndexOf("/", n - 1) + 1);
}

// target returns the change that a key such as ArrowLeft selects: a neighbour in the same row, or the change with the closest revision in
// another row.
function target(key, rows, change) {
  const row = rows.findIndex((r) => r.changes.includes(change));
  if (row < 0) return key.startsWith("Arrow") ? rows[0]?.changes.at(-1) : null;
  const all = rows[row].changes, i = all.indexOf(change);
  const nearest = (r) => r?.changes.length && r.changes.reduce((best, c) =>
    Math.abs(c.revision - change.revision) < Math.abs(best.revision - change.revision) ? c : best);
  switch (key) {
    case "ArrowLeft": return all[i - 1];
    case "ArrowRight": return all[i + 1];
    case "ArrowUp": return nearest(rows[row - 1]);
    case "ArrowDown": return nearest(rows[row + 1]);
    case "Home": return all[0];
    case "End": return all.at(-1);
  }
  return null;
}

// Ruler shows the revisions. Each is a button that selects the revision for a read. Above them are the handle of the compaction line and
// the watchers.
function Ruler({ columns, axis, reading, read, floor, line, compactAt, current, watchers, rows, names }) {
  const strip = useRef();
  const at = line || floor;
  const drag = (e) => {
    if (e.buttons !== 1) return;
    compactAt(Math.min(current, axis.near(e.clientX - strip.current.getBoundingClientRect().left)));
  };
  const step = (e) => {
    const i = axis.real.findIndex((c) => c.revision >= at);
    const to = { ArrowRight: axis.real[i + (at === axis.real[i]?.revision ? 1 : 0)], ArrowLeft: axis.real[i - 1], End: axis.real.findLast((c) => c.revision <= current), Home: axis.real[0] }[e.key];
    if (e.key === "Escape") compactAt(0);
    else if (to) compactAt(Math.min(to.revision, current));
    else return;
    e.preventDefault();
    e.stopPropagation();
  };
  const cursors = new Map();
  for (const w of watchers) {
    const revision = Math.min(Math.max(Number(w.next_revision || 0), axis.first), Math.max(current + 1, axis.last));
    cursors.set(revision, [...(cursors.get(revision) || []), w]);
  }
  const gone = line ? rows.reduce((n, r) => n + r.changes.filter((c) => removedAt(c, line)).length, 0) : 0;
  return html`<div class="ruler" ref=${strip}>
    ${columns.map((c) => c.next ? html`<span class="revision next" style=${{ left: `${c.x}px`, width: `${c.width}px` }}>next</span>`
      : c.future ? html`<span class="revision next" title=${c.skipped ? `${plural(c.skipped, "revision")} that will follow` : `Revision ${c.revision} does not exist yet. A watcher waits for it.`}
        style=${{ left: `${c.x}px`, width: `${c.width}px` }}>${c.skipped ? "⋯" : label(c)}</span>`
      : c.revision ? html`<button class="revision" tabindex="-1" aria-pressed=${reading === c.revision} title=${`Read at revision ${c.revision}`}
        style=${{ left: `${c.x}px`, width: `${c.width}px` }} onClick=${() => read(reading === c.revision ? 0 : c.revision)}>${label(c)}</button>`
      : html`<span class="revision skipped" title=${`${plural(c.skipped, "revision")} of other keys`} style=${{ left: `${c.x}px`, width: `${c.width}px` }}>⋯</span>`)}
    ${[...cursors].map(([revision, all]) => html`<span class="cursor" style=${{ left: `${axis.middle(revision)}px` }}
      title=${all.slice(0, 12).map((w) => `watcher ${w.id || 0} of ${w.client || "a client"}: next event at ${w.next_revision} or later, ${w.state}`).join("\n")}>▲${all.length > 1 ? all.length : ""}</span>`)}
    <span class="handle" role="slider" tabindex="0" aria-label="Compact at" aria-valuemin=${axis.first} aria-valuemax=${current} aria-valuenow=${at}
      aria-valuetext=${line ? `revision ${line}: ${plural(gone, "change")} would be deleted` : `compacted at ${floor}`}
      style=${{ marginLeft: `${Math.max(0, axis.edge(Math.max(at, axis.first)))}px`, left: `${names}px` }} title="Drag to see which changes a compaction would delete"
      onPointerDown=${(e) => { e.target.setPointerCapture(e.pointerId); e.target.focus(); e.preventDefault(); }} onPointerMove=${drag} onKeyDown=${step}>compact</span>
  </div>`;
}

const label = (c) => c.width >= 60 ? count(c.revision) : c.revision > 99999 ? "…" + String(c.revision).slice(-4) : c.revision;

function Backdrop({ columns, axis, height, floor, line, reading }) {
  const behind = floor > axis.first ? axis.edge(floor) : 0;
  return html`<g>
    <defs><pattern id="hatch" width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><line y2="6" class="hatch" /></pattern></defs>
    ${columns.map((c) => html`<line class=${c.revision ? "column" : "column gap"} x1=${c.x} x2=${c.x} y2=${height} />`)}
    ${reading > 0 && html`<rect class="reading" x=${axis.middle(reading) - axis.real[0].width / 2} width=${axis.real[0].width} height=${height} />`}
    ${behind > 0 && html`<rect class="compacted" width=${behind} height=${height} />`}
    ${line > 0 && html`<rect class="removing" x=${behind} width=${Math.max(0, axis.edge(line) - behind)} height=${height} /><line class="compacting" x1=${axis.edge(line)} x2=${axis.edge(line)} y2=${height} />`}
  </g>`;
}

function Row({ row, axis, scale, line, reading, floor, select, cell, left, y, selected }) {
  const read = reading >= floor && reading ? inForce(row.changes, reading) : null;
  const drawn = row.changes.filter((c) => c.revision >= axis.first);
  // The last change that is out of view is repeated at the left edge.
  const isPassed = (c) => c.revision < axis.first
    || axis.middle(c.revision) + (8 + letter * brief(c, Infinity).length) * scale < left;
  const passed = row.changes.findLast(isPassed), next = row.changes[row.changes.indexOf(passed) + 1];
  const stateOf = (c) => (c === selected ? " selected" : "") + (line && removedAt(c, line) ? " going" : "")
    + (c === read ? " read" : "") + (!c.removedBy && !c.deletion ? " present" : "");
  const option = (c) =>
    ({ id: cell(c), role: "option", "aria-selected": c === selected, "aria-label": describe(row, c) });
  return html`<g>
    ${generationsOf(row.changes).map((g) => {
      const last = g.end || Infinity;
      if (last < axis.first) return null;
      const begin = Math.max(g.changes[0].revision, axis.first);
      const x = axis.middle(begin);
      // The earlier changes of this generation are compacted.
      return html`${!g.begin && !g.changes[0].deletion && g.changes[0].revision >= axis.first && html`<line class="life before" x1=${Math.max(0, x - 22 * scale)} x2=${x} y1=${y} y2=${y} />`}<line class="life" x1=${g.changes[0].revision < axis.first ? 0 : x} x2=${g.end ? axis.middle(g.end) : axis.end} y1=${y} y2=${y} />`;
    })}
    ${passed && html`<g class=${"reminder" + stateOf(passed)} onClick=${() => select(passed.id)}
      ...${drawn.includes(passed) ? {} : option(passed)}><text class="value old" x=${left + 4} y=${y - 6 * scale}>
      ${reminder(passed, ((next ? axis.middle(next.revision) - 12 : axis.end) - left) / scale)}</text></g>`}
    ${drawn.map((c, i) => {
      const x = axis.middle(c.revision), r = 5 * scale;
      const room = ((i + 1 < drawn.length ? axis.middle(drawn[i + 1].revision) : axis.end) - x - 2 * r) / scale;
      const kind = c.deletion ? "deleted" : c.version === 1 ? "created" : "put";
      return html`<g key=${c.id} class=${"change " + kind + stateOf(c)} ...${option(c)} onClick=${() => select(c.id)}>
        <rect class="target" x=${x - 2 * r} y=${y - 3 * r} width=${Math.max(4 * r, Math.min(room * scale, 80 * scale))} height=${6 * r} />
        ${c === selected && html`<circle class="ring" cx=${x} cy=${y} r=${r + 4 * scale} />`}
        ${c.deletion ? html`<path d=${`M${x - r} ${y - r}l${2 * r} ${2 * r}m0 ${-2 * r}l${-2 * r} ${2 * r}`} />` : html`<circle cx=${x} cy=${y} r=${r} />`}
        ${!c.deletion && html`<text class="value" x=${x + r + 3 * scale} y=${y - 5 * scale}>${brief(c, room)}</text>`}
      </g>`;
    })}
  </g>`;
}

const letter = 6.7; // width of a letter in a value
const mostLetters = 36;

const brief = (c, room) => c.deletion || room < 2 * letter ? "" : show(c.value, Math.min(mostLetters, Math.floor(room / letter))) || (c.bytes ? `${c.bytes} B` : "“”");

/** @type {(change: { deletion: boolean, revision: number }, room: number) => string} */
function reminder(change, room) {
  const deleted = `✕ deleted at revision ${count(change.revision)}`;
  return change.deletion && room >= deleted.length * letter ? deleted : brief(change, room);
}

function describe(row, c) {
  const what = c.deletion ? "deleted" : c.version === 1 ? `created as ${show(c.value, 40)}` : `put to ${show(c.value, 40)}, version ${c.version}`;
  return `${row.name} at revision ${c.revision}: ${what}`;
}
