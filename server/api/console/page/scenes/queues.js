// Members during a defragmentation, side by side: the file, its copy, and how long each request has waited.
// @ts-check
import { html } from "../ui.js";
import { size } from "../format.js";
import { FileBar } from "./account.js";

/**
 * @typedef {{text: string, waited: number, answered: boolean}} Waiter
 * @typedef {import("./account.js").Parts} Parts
 * @typedef {{name: string, size: number, parts: Parts, copied: number, requests: Waiter[]}} Queue
 */

/** @param {{frame: {queues: Queue[]}, frames: {queues: Queue[]}[]}} props */
export function Queues({ frame, frames }) {
  const all = frames.flatMap((f) => f.queues);
  const largest = Math.max(...all.map((q) => q.size)), longest = Math.max(...all.flatMap((q) => q.requests.map((r) => r.waited)));
  return html`<div class="queues">${frame.queues.map((q) => html`<section key=${q.name}><h2>${q.name}</h2>
    <p class="sized"><span>file: ${size(q.size)}</span>
      <${FileBar} parts=${q.parts} ...${share(q.size, largest)} /></p>
    <p class="sized copying">${q.copied > 0 && html`<span>copy: ${size(q.copied)}</span>
      <span class="file bar" style=${share(q.copied, largest)}><span class="used" style=${share(1, 1)}></span></span>`}</p>
    <ol>${q.requests.map((r, i) => html`<li class=${r.answered ? "answered" : "waits"}><span class="request">${r.text}</span>
      <span class="delay">${outcome(r, i ? "waiting" : "running")}<i style=${share(r.waited, longest)}></i></span></li>`)}</ol></section>`)}</div>`;
}

/** @type {(part: number, whole: number) => {width: string}} */
const share = (part, whole) => ({ width: `${100 * part / whole}%` });

/**
 * @param {Waiter} request
 * @param {string} unanswered the first request is the defragmentation itself, which runs while the others wait
 */
function outcome({ waited, answered }, unanswered) {
  const time = `${(waited / 1000).toFixed(1)} s`;
  return !answered ? `… ${unanswered} for ${time}` : waited ? `✓ OK after ${time}` : "✓ OK at once";
}
