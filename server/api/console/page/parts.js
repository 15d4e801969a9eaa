// Components that several views use.
import { html, useEffect, useLayoutEffect, useRef, useState } from "./ui.js";
import { Action } from "./action.js";
import { call } from "./api.js";
import { useApp } from "./app.js";
import { absence, isSilent } from "./cluster.js";
import { hex } from "./format.js";
import { endpoint } from "./shell.js";

const roles = {
  leader: ["◆", "leader"], follower: ["●", "follower"], learner: ["○", "learner"], candidate: ["▲", "candidate"], "pre-candidate": ["△", "pre-candidate"],
};
const absences = { paused: "‖", unknown: "?" };

// Role shows the role of a member by its shape, and not only by its color.
export function Role({ member, named = false }) {
  const role = member.raft?.role || member.role;
  const [glyph, name] = roles[role] || [absences[absence(member)] ?? "✕", absence(member)];
  return html`<span class=${"role " + (role || "off")}><span aria-hidden="true">${glyph}</span>${named ? " " + name : ""}</span>`;
}

// Bar shows the parts of a whole: [{ value, kind, title }]. Without a label, it only repeats the text next to it.
export function Bar({ parts, whole, label }) {
  return html`<span class="bar" role="img" aria-label=${label} aria-hidden=${!label}>
    ${parts.filter(({ value }) => value > whole / 500).map(({ value, kind, title }) => html`
    <span class=${kind} title=${title || null} style=${{ width: `${whole > 0 ? Math.max(0, Math.min(100, 100 * value / whole)) : 0}%` }}></span>`)}</span>`;
}

// useLargest returns the largest value since the view was opened. It is the scale of bars whose length must show that a file has shrunk.
export function useLargest(value) {
  const largest = useRef(0);
  return largest.current = Math.max(largest.current, value);
}

// Table is a table with many columns. Where it does not fit, style.css shows each row as a block, in which the name of its column precedes
// each cell.
export function Table({ children }) {
  const table = useRef();
  useLayoutEffect(() => {
    const names = Array.from(table.current.tHead.rows[0].cells, (cell) => cell.textContent);
    for (const row of table.current.tBodies[0].rows) names.forEach((name, i) => row.cells[i]?.setAttribute("data-column", name));
  });
  return html`<div class="scroll folding" tabindex="0"><table ref=${table}>${children}</table></div>`;
}

// Failure explains why `what` cannot be shown, and what to do about it. If the member does not answer at all, the page already says so.
export function Failure({ error, what }) {
  const { member } = useApp();
  if (!error || isSilent(member)) return null;
  const text = error.unknown ? `This member cannot show ${what}, because its version is older than that of this page.`
    : error.code === 7 ? `No permission to see ${what}. This user may have access to other keys.` : `Cannot load ${what}: ${error.message}`;
  return html`<p class="failure" role="alert">${text}</p>`;
}

// Sure is an Action that cannot be undone. It must be pressed twice.
export function Sure({ sure, act, children }) {
  const [asked, ask] = useState(false);
  useEffect(() => {
    if (!asked) return undefined;
    const timer = setTimeout(() => ask(false), 5000);
    return () => clearTimeout(timer);
  }, [asked]);
  const press = () => {
    ask(!asked);
    return asked && act();
  };
  return html`<${Action} class=${asked ? "main danger" : ""} onBlur=${() => ask(false)} act=${press}>${
    asked ? sure : children}</${Action}>`;
}

// Marked shows the commands in a message, which are between backquotes, as code.
export const Marked = ({ text }) => (text || "").split("`").map((piece, i) => i % 2 ? html`<code>${piece}</code>` : piece);

export const Line = ({ children }) => html`<code class="line"><span aria-hidden="true">$ </span>${children}</code>`;

// moveTo transfers leadership from one member to another.
export const moveTo = (ctl, lead, m) => ({ line: `${ctl} ${endpoint(lead)} move-leader ${hex(m.id)}`, same: true, run: async () => {
  await call(lead.number, "maintenance/transfer-leadership", { targetID: m.id }, { timeout: 10000 });
  return `${m.name} is the leader`;
} });
