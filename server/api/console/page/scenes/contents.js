// The list of all scenes.
import { html } from "../ui.js";

export const Contents = ({ stories }) => html`<main class="contents">
  <h1>How a replicated store works</h1>
  <p>Each scene takes about two minutes, and asks one question. All were recorded on a real cluster of Upkeep.</p>
  <ol>${stories.map((s) => html`<li><a href=${`#${s.name}`}>${s.title}</a><span>${s.about}</span>
    <a class="alone" href=${`${s.name}.html`} title="This scene alone, as one file">${s.name}.html</a></li>`)}</ol>
  <p class="muted">Space plays and stops. → and ← step, as does a presenter's remote. F fills the screen.</p>
</main>`;
