// The network between the members: who can reach whom, the messages under way, and the election timers.
import { html } from "../ui.js";
import { button } from "./button.js";
import { client } from "./clients.js";
import { timer } from "./state.js";
import { briefly, longMessage, shortMessage } from "./words.js";
import { apart, link } from "./geometry.js";

const mostMessages = 60;
const glyphs = { leader: "◆", follower: "●", learner: "○", candidate: "▲", "pre-candidate": "△" };

export function Network({ g, state, recording, still, chosen, choose }) {
  const members = [...state.members.values()];
  const pairs = members.flatMap((a) => members.filter((b) => b !== a).map((b) => [a, b]));
  const messages = recording ? [...state.messages.values()].filter((m) => g.client || m.from !== client && m.to !== client).slice(-mostMessages) : [];
  // A message that waits for a paused member is drawn as a dot, too. Otherwise, such messages would pile up.
  const isDot = (m) => recording.isRoutine(m) || recording.arrival(m) < state.time;
  const labels = messages.filter((m) => !isDot(m)).map((m) => labelOf(m, { g, recording, state, still }));
  return html`<g class=${g.client ? "network wide" : "network"}>
    ${pairs.map(([a, b]) => html`<path key=${`${a.number}-${b.number}`} class=${"link" + (a.cut || b.cut ? " cut" : !a.running || !b.running ? " off" : "")} d=${link(g, a.number, b.number).path} />`)}
    ${labels.map((l) => html`<path key=${`way-${l.message.message}`} class="way" d=${l.path} />`)}
    ${g.client && html`<${Client} g=${g} state=${state} />`}
    ${members.map((m) => html`<${Node} key=${m.number} g=${g} member=${m} left=${recording ? timer(m, state.time, recording.election) : null} />`)}
    ${messages.filter(isDot).map((m) => html`<${Dot} key=${m.message} g=${g} at=${link(g, m.from, m.to).at(still ? 0.5 : recording.progress(m, state.time))} />`)}
    ${apart(labels, 2 * g.scale).map((l) => html`<${Message} key=${l.message.message} g=${g} label=${l} state=${state} chosen=${l.message.message === chosen} choose=${choose} />`)}
  </g>`;
}

// Node shows a member's role. The ring around it is the time that is left until it starts an election. In a lecture hall, it has room for the name.
function Node({ g, member: m, left }) {
  const r = (g.hall ? 18 : 13) * g.scale, around = 2 * Math.PI * r, x = g.node, y = g.y(m.number);
  return html`<g class=${"node " + (m.running ? m.role : "off") + (m.cut ? " cut" : "")}>
    <circle class="ground" cx=${x} cy=${y} r=${r} />
    ${left !== null && html`<circle class=${left < 0.5 ? "timer late" : "timer"} cx=${x} cy=${y} r=${r} stroke-dasharray=${`${around * left} ${around}`} transform=${`rotate(-90 ${x} ${y})`}>
      <title>The time that is left until this member starts an election</title></circle>`}
    <text x=${x} y=${y} dy="0.36em" text-anchor="middle">${
      g.hall ? m.name : m.running ? glyphs[m.role] : m.mayRun ? "?" : "✕"}</text>
  </g>`;
}

const statuses = { sent: "…", open: "waits…", answered: "✓ OK", unanswered: "✕ no answer" };

// Client shows the latest request of the clients, and whether it has been answered.
function Client({ g, state }) {
  const { x, y, width, height } = g.client, request = [...state.requests.values()].at(-1), isOpen = request?.status === "sent" || request?.status === "open";
  const member = state.members.get(request?.member);
  return html`<g class=${"client " + (request?.status ?? "")}>
    ${isOpen && member && html`<path class="link" d=${link(g, client, member.number).path} />`}
    <rect x=${x - width / 2} y=${y - height / 2} width=${width} height=${height} rx=${8 * g.scale} />
    <text class="who" x=${x} y=${y - (request ? 12 : 0) * g.scale} dy="0.35em" text-anchor="middle">client</text>
    ${request && html`<text x=${x} y=${y + 5 * g.scale} dy="0.35em" text-anchor="middle">${clip(briefly(request.text), 16)}</text>
      <text class="status" x=${x} y=${y + 20 * g.scale} dy="0.35em" text-anchor="middle">${statuses[request.status]}</text>`}
  </g>`;
}

const clip = (text, letters) => text.length > letters ? text.slice(0, letters - 1) + "…" : text;

// Dot is a message between the members that does not concern the users.
const Dot = ({ g, at }) => html`<circle class="heartbeat" cx=${at.x} cy=${at.y} r=${(g.hall ? 4 : 2.5) * g.scale} />`;

// labelOf returns the text of a message and its place. A message that will not arrive stops half-way.
function labelOf(message, { g, recording, state, still }) {
  const progress = still ? 0.5 : recording.progress(message, state.time), stopped = still ? recording.isLost(message, state) : recording.isStopped(message, state);
  const text = (stopped ? "✕ " : "") + shortMessage(message, !g.client), curve = link(g, message.from, message.to);
  return { message, text, stopped, path: curve.path, ...curve.at(stopped ? 0.5 : progress), width: (10 + (g.client ? 7.7 : 6.6) * text.length) * g.scale, height: (g.client ? 22 : 18) * g.scale };
}

function Message({ g, label: { message: m, text, stopped, x, y, width, height }, state, chosen, choose }) {
  const name = (n) => n === client ? "client" : state.members.get(n)?.name;
  const label = `${name(m.from)} to ${name(m.to)}: ${longMessage(m)}${stopped ? " (lost)" : ""}`;
  return html`<g class=${"message " + m.type + (chosen ? " chosen" : "") + (m.reject || stopped ? " reject" : "")} ...${button(() => choose(m.message))} aria-label=${label} aria-pressed=${chosen}>
    <title>${label}</title>
    <rect x=${x - width / 2} y=${y - height / 2} width=${width} height=${height} rx=${3 * g.scale} />
    <text x=${x} y=${y} dy="0.35em" text-anchor="middle">${text}</text>
  </g>`;
}
