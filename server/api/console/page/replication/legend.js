// The meaning of the symbols in the picture.
import { html } from "../ui.js";
import { hues } from "./logs.js";

// Legend uses the color and the number of the latest term in the picture.
export function Legend({ state, messages = true }) {
  const term = Math.max(1, ...[...state.members.values()].map((m) => m.term));
  return html`<ul class=${`legend-list term${term % hues}`} aria-label="Symbols">
  <li><i class="open">${term}</i> in the log, but not committed. The number is the term, which rises with each election</li>
  <li><i class="committed">${term}</i> committed: a majority has it, so no election can remove it</li>
  <li><i class="plain">${term}</i> changes no key</li>
  <li><i class="folded"></i> entries that the members write by themselves</li>
  <li><i class="lost">key</i> lost: another leader's entry has replaced it</li>
  ${messages && html`<li><i class="ring"></i> time until this member starts an election</li>`}
  <li class="hint">Click an entry to follow it, or a member to act on it.</li>
</ul>`;
}
