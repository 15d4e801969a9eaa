// The picture of replication: the members, the network between them, and their logs.
import { html, useLayoutEffect, useRef, useState } from "../ui.js";
import { span } from "../format.js";
import { button } from "./button.js";
import { conflicts, lastIndex, entryAt } from "./state.js";
import { folding } from "./automatic.js";
import { geometry } from "./geometry.js";
import { Folded, Logs } from "./logs.js";
import { Network } from "./network.js";

const mostMembers = 9;

// Picture draws a state. recording is null if the messages between the members are not known. selected is { member, index }, an entry, and
// message is the number of a message. end is the last index to show, or 0 for the newest, and pan changes it. hall selects the
// layout for a lecture hall, which has no revisions.
export function Picture({ state, recording, scale = 1, still = false, selected, select, message, chooseMessage, member, chooseMember, end, pan, hall = false }) {
  const box = useRef();
  const [width, setWidth] = useState(800);
  const [unfolded, unfold] = useState(false);
  useLayoutEffect(() => {
    const measure = new ResizeObserver(() => setWidth(box.current.clientWidth));
    measure.observe(box.current);
    return () => measure.disconnect();
  }, []);
  const members = [...state.members.values()].sort((a, b) => a.number - b.number).slice(0, mostMembers);
  const last = Math.max(0, ...members.map(lastIndex));
  const isFolded = unfolded ? undefined : folding(state);
  const g = geometry({ width, scale, members: members.map((m) => m.number), last, end, isFolded, messages: recording !== null, hall });
  const different = conflicts(state, g.first, g.last);
  const shown = { ...state, members: new Map(members.map((m) => [m.number, m])) };

  const move = (e) => {
    const to = neighbour(e.key, members, selected, isFolded);
    if (!to && e.key !== "Escape") return;
    e.preventDefault();
    select(to || null);
    if (to && (to.index < g.first || to.index > g.last)) pan(to.index < g.first ? to.index + g.columns.length - 1 : to.index);
  };
  const older = members.some((m) => m.entries[0]?.index < g.first);
  return html`<div class="picture" ref=${box}>
    <p class="pan">${older && html`<button class="quiet" onClick=${() => pan(g.first - 1)}>◂ Older</button>`}
      ${end > 0 && end < last && html`<button class="quiet" onClick=${() => pan(0)}>Newest ▸</button>`}
      ${unfolded && html`<button class="quiet" onClick=${() => unfold(false)}>Fold the members' own entries</button>`}</p>
    <svg width=${width} height=${g.height} role="group" aria-label="Replication">
    ${members.map((m) => html`<${Name} key=${m.number} g=${g} member=${m} chosen=${member === m.number} choose=${chooseMember} />`)}
    ${g.columns.filter((c) => c.folded).map((c) => html`<${Folded} key=${`folded-${c.first}`} g=${g} column=${c}
      members=${members} unfold=${() => unfold(true)} />`)}
    <g class="entries" role="listbox" tabindex="0" aria-label="Log entries" aria-activedescendant=${selected ? `entry-${selected.member}-${selected.index}` : null} onKeyDown=${move}>
      <${Logs} g=${g} state=${shown} conflicts=${different} selected=${selected} select=${select} /></g>
    <text class="axis" x=${g.left - 10 * scale} y=${20 * scale} text-anchor="end">${hall ? "log entry" : "index"}</text>
    ${!hall && html`<text class="axis" x=${g.left - 10 * scale} y=${g.bottom + 14 * scale} text-anchor="end">revision</text>`}
    <${Network} g=${g} state=${shown} recording=${recording} still=${still} chosen=${message} choose=${chooseMessage} />
  </svg></div>`;
}

function Name({ g, member: m, chosen, choose }) {
  const y = g.y(m.number);
  const state = !m.running ? m.unknown || "ended" : m.cut ? "cut off" : m.role;
  const more = m.age ? `${span(m.age)} old` : m.term ? `term ${m.term}` : "";
  return html`<g class=${"name" + (chosen ? " chosen" : "") + (m.running && !m.cut ? "" : " off")} ...${button(() => choose(m.number))}
    aria-pressed=${chosen} aria-label=${`${m.name}, ${state}, ${more}`}>
    <rect x="1" y=${y - 27 * g.scale} width=${g.names - 2} height=${54 * g.scale} rx="4" />
    <text class="who" x=${10 * g.scale} y=${y - 8 * g.scale}>${m.name}</text>${" "}
    <text x=${10 * g.scale} y=${y + 7 * g.scale}>${state}</text>${" "}
    <text x=${10 * g.scale} y=${y + 21 * g.scale}>${more}</text>
  </g>`;
}

// neighbour returns the entry that is selected when the user presses a key such as ArrowLeft.
function neighbour(key, members, selected, isFolded = () => false) {
  // at returns the entry with an index, or if that is folded, the next one in the direction of step.
  const at = (m, index, step = -1) => {
    while (m && entryAt(m, index) && isFolded(index)) index += step;
    return m && entryAt(m, index) ? { member: m.number, index } : null;
  };
  const newest = (m) => m && at(m, lastIndex(m));
  if (!selected) return key.startsWith("Arrow") || key === "End" ? members.map(newest).find(Boolean) : null;
  const row = members.findIndex((m) => m.number === selected.member), { index } = selected;
  switch (key) {
    case "ArrowLeft": return at(members[row], index - 1);
    case "ArrowRight": return at(members[row], index + 1, 1);
    case "ArrowUp": return at(members[row - 1], index) || newest(members[row - 1]);
    case "ArrowDown": return at(members[row + 1], index) || newest(members[row + 1]);
    case "Home": return at(members[row], members[row].entries[0]?.index, 1);
    case "End": return newest(members[row]);
  }
  return null;
}
