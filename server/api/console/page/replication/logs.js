// The logs of the members: a row for each member, and a column for each index.
import { html } from "../ui.js";
import { count, distinct, plural } from "../format.js";
import { button } from "./button.js";
import { entryAt, lastIndex } from "./state.js";
import { describeEntry, subject } from "./words.js";

export const hues = 5; // the number of colors for terms

// Logs draws the columns of the picture, with the entries of all members. An entry is filled if its member knows that it is committed.
export function Logs({ g, state, conflicts, selected, select }) {
  const members = [...state.members.values()], indexes = g.columns.filter((c) => !c.folded).map((c) => c.first);
  const entries = members.flatMap((m) => indexes.map((i) => entryAt(m, i)).filter(Boolean));
  const label = distinct([...entries, ...state.losses.map((l) => l.entry)].map(subject), Math.floor(g.box.width / g.scale / 6.3));
  return html`<g class="logs">
    ${indexes.map((i) => html`<${Column} key=${i} g=${g} index=${i} revision=${state.revisions.get(i)} conflict=${conflicts.has(i)} selected=${selected?.index === i} />`)}
    ${members.map((m) => html`<${Log} key=${m.number} ...${{ g, indexes, state, conflicts, selected, select, label }} member=${m} />`)}
  </g>`;
}

// Folded is the mark of consecutive entries that the members have written by themselves. A click calls unfold.
// It is a button, so it must not be inside the list of entries.
export function Folded({ g, column: c, members, unfold }) {
  const x = c.x + (c.width - 5 * g.scale) / 2, width = 4 * g.scale;
  const entries = c.first === c.last ? `Entry ${c.first}` : `Entries ${c.first} to ${c.last}`;
  const text = `${entries}: written by the members themselves, not for a client. Click to show all such entries.`;
  return html`<g class="folded" ...${button(unfold)} aria-label=${text}><title>${text}</title>
    <rect class="target" x=${c.x} y=${6 * g.scale} width=${c.width} height=${g.bottom - 6 * g.scale} />
    <text x=${x + width / 2} y=${20 * g.scale} text-anchor="middle">⋯</text>
    ${members.filter((m) => lastIndex(m) >= c.first).map((m) => html`<rect key=${m.number} class=${m.committed >= Math.min(c.last, lastIndex(m)) ? "committed" : ""}
      x=${x} y=${g.y(m.number) - g.box.height / 2} width=${width} height=${g.box.height} rx=${g.scale} />`)}</g>`;
}

function Column({ g, index, revision, conflict, selected }) {
  const x = g.x(index) + g.box.width / 2;
  return html`<g class=${"slot" + (conflict ? " conflict" : "") + (selected ? " selected" : "")}>
    ${(conflict || selected) && html`<rect x=${x - g.cell / 2} y=${2 * g.scale} width=${g.cell} height=${g.bottom - 2 * g.scale} />`}
    <text class="index" x=${x} y=${20 * g.scale} text-anchor="middle">${conflict ? "≠ " : ""}${short(index, g)}</text>
    ${revision && !g.hall && html`<text class="revision-number" x=${x} y=${g.bottom + 14 * g.scale} text-anchor="middle">${short(revision, g)}</text>`}
  </g>`;
}

const short = (n, g) => n > 99999 && g.narrow ? "…" + String(n).slice(-4) : count(n);

function Log({ g, indexes, member: m, state, conflicts, selected, select, label }) {
  const y = g.y(m.number) - g.box.height / 2;
  const lost = new Map(state.losses.filter((l) => l.member === m.number && indexes.includes(l.entry.index)).map((l) => [l.entry.index, l.entry]));
  const isSelected = (index) => selected?.member === m.number && selected.index === index;
  return html`<g class=${"log" + (m.running ? "" : " off")}>
    <${Edges} g=${g} member=${m} y=${y} />
    ${[...lost.values()].map((e) => html`<${Lost} key=${`${e.index}/${e.term}`} g=${g} entry=${e} label=${label(subject(e))} y=${y + g.box.height + 4 * g.scale} selected=${isSelected(e.index) && selected.lost}
      select=${() => select({ member: m.number, index: e.index, lost: e.term })} />`)}
    ${indexes.map((i) => entryAt(m, i)).filter(Boolean).map((e) => html`<${Entry} key=${`${e.index}/${e.term}`} g=${g} entry=${e} label=${label(subject(e))} y=${y} member=${m} conflict=${conflicts.has(e.index)}
      revision=${state.revisions.get(e.index)} selected=${isSelected(e.index) && !selected.lost} select=${select} />`)}
  </g>`;
}

// Edges says where a log begins and ends, if that is not visible.
function Edges({ g, member: m, y }) {
  const last = lastIndex(m), before = m.entries[0] ? m.entries[0].index - 1 : m.snapshot.index;
  const removed = Math.min(before, g.last); // the last entry in the picture that a snapshot has replaced
  if (last < g.first) {
    const text = last ? `← the log ends at ${count(last)}, ${plural(g.newest - last, "entry", "entries")} behind` : m.unknown || "the log is empty";
    return html`<text class="behind" x=${g.x(g.first)} y=${g.y(m.number)} dy="0.35em">${text}</text>`;
  }
  const width = g.end(removed) - g.x(g.first) - 5 * g.scale;
  return removed >= g.first && html`<g class="snapshot"><rect x=${g.x(g.first)} y=${y} width=${width} height=${g.box.height} />
    <text x=${g.x(g.first) + 8 * g.scale} y=${g.y(m.number)} dy="0.35em">${width > 2.5 * g.cell ? "no longer in the log" : ""}</text></g>`;
}

// Lost shows an entry that another leader's entry has replaced, below its place.
function Lost({ g, entry: e, label, y, selected, select }) {
  return html`<g class=${selected ? "lost selected" : "lost"} ...${button(select)} role="option" aria-selected=${Boolean(selected)}>
    <title>${`Lost: ${describeEntry(e)}, entry ${e.index} of term ${e.term}. Another leader's entry has replaced it.`}</title>
    <rect x=${g.x(e.index)} y=${y} width=${g.box.width} height=${18 * g.scale} rx=${3 * g.scale} />
    <text x=${g.x(e.index) + g.box.width / 2} y=${y + 9 * g.scale} dy="0.35em" text-anchor="middle">${label}</text></g>`;
}

function Entry({ g, entry: e, label: name, y, member: m, conflict, revision, selected, select }) {
  const x = g.x(e.index), committed = e.index <= m.committed, synced = e.index <= m.synced;
  const kind = (e.kind === "empty" || e.kind === "membership" || (committed && e.index <= m.applied && !revision) ? " plain" : "") + ` term${e.term % hues}`;
  const shown = g.hall && e.kind === "empty" ? "empty" : name;
  const fate = (committed ? "committed" : "not committed") + (conflict ? ", conflicts with another log" : "");
  // The label contains the visible words in their order, so that a user of voice control can say them.
  const label = `${m.name}, entry ${e.index}, term ${e.term}, ${shown}: ${describeEntry(e)}, ${fate}`;
  return html`<g id=${`entry-${m.number}-${e.index}`} class=${"entry " + (committed ? "committed" : "open") + (synced ? "" : " unsynced") + kind + (selected ? " selected" : "")}
    role="option" aria-selected=${selected} aria-label=${label} onClick=${() => select({ member: m.number, index: e.index })}>
    <title>${label}</title>
    ${selected && html`<rect class="ring" x=${x - 3 * g.scale} y=${y - 3 * g.scale} width=${g.box.width + 6 * g.scale} height=${g.box.height + 6 * g.scale} rx=${5 * g.scale} />`}
    <rect class="box" x=${x} y=${y} width=${g.box.width} height=${g.box.height} rx=${3 * g.scale} />
    <text class="term" x=${x + g.box.width / 2} y=${y + 16 * g.scale} text-anchor="middle">${g.hall && "term "}${e.term}</text>${" "}
    <text class="subject" x=${x + g.box.width / 2} y=${y + 30 * g.scale} text-anchor="middle">${shown}</text>
  </g>`;
}
