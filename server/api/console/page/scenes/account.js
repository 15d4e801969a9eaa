// The four parts of a database file, as a bar and as a legend.
// @ts-check
import { html } from "../ui.js";

/** @typedef {{ data: number, history: number, unused: number, free: number }} Parts in bytes */

/** @type {[keyof Parts, string, string][]} each part with its class and its name */
const kinds = [
  ["data", "used", "data"], ["history", "history", "history"],
  ["unused", "unused", "unused inside pages"], ["free", "free", "free pages"],
];

/** @param {{ parts: Parts, width: string }} props */
export function FileBar({ parts, width }) {
  const bytes = parts.data + parts.history + parts.unused + parts.free;
  return html`<span class="file bar" style=${{ width }}>${kinds.map(([part, kind]) => html`
    <span class=${kind} style=${{ width: `${100 * parts[part] / bytes}%` }}></span>`)}</span>`;
}

export const Legend = () => html`<p class="meaning">${kinds.map(([, kind, name]) => html`
  <span><span class="bar"><span class=${kind}></span></span>${name}</span>`)}</p>`;
