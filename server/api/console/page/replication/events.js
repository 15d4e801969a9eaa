// The latest events in words, with the newest first.
import { html } from "../ui.js";

const most = 4;

export function Events({ recording, time, seek }) {
  const told = recording.story.filter((s) => s.at <= time).slice(-most).reverse();
  return html`<ol class="story" aria-label="Events" aria-live="polite">${told.map((s) => html`<li key=${s.n}>
    <button class="quiet took" title="Show this moment" onClick=${() => seek(s.at)}>${(s.at / 1000).toFixed(2)} s</button><span>${s.text}</span></li>`)}</ol>`;
}
