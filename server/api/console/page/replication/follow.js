// The panel of one entry: its fate, and the steps that it has taken, each with the function that implements the step.
import { html, useMemo } from "../ui.js";
import { entryAt } from "./state.js";
import { describeEntry } from "./words.js";
import { fate, walk } from "./walk.js";

// Follow shows the selected entry. If that entry was replaced, selected.lost is its term. source is the content of
// source.json.
export function Follow({ state, recording, source, selected, close, seek, children }) {
  const name = (number) => state.members.get(number)?.name || `m${number}`;
  const entry = selected.lost ? state.losses.find((l) => l.entry.index === selected.index && l.entry.term === selected.lost)?.entry
    : entryAt(state.members.get(selected.member), selected.index);
  const steps = useMemo(() => recording && entry ? walk(recording, entry, name) : [], [recording?.last, entry?.index, entry?.term]);
  if (!entry) return html`<section class="follow" aria-label="Entry"><p class="muted">${name(selected.member)} has no entry ${selected.index} at this moment.</p></section>`;
  const { kind, text } = fate(state, entry);
  return html`<section class="follow" aria-label=${`Entry ${entry.index}`}>
    <h2>Entry ${entry.index} of term ${entry.term} <span class="muted">${describeEntry(entry)}</span><button class="quiet close" aria-label="Close" onClick=${close}>✕</button></h2>
    <p class=${"fate " + kind}>${text}</p>
    ${steps.length > 0 && html`<ol class="walk">${steps.map((s, i) => html`<${Step} key=${i} step=${s} before=${steps[i - 1]}
      functions=${functionsOf(s.step, entry).map((f) => source?.[f]).filter(Boolean)} seek=${seek} now=${state.time} />`)}</ol>`}
    ${children}
  </section>`;
}

// functionsOf returns the names in source.json of the functions that implement a step.
function functionsOf(step, entry) {
  const isPut = entry.text.startsWith("put ");
  if (step === "propose") return isPut ? ["admit", "propose", "batch"] : ["propose", "batch"];
  if (step === "apply") return isPut ? ["apply", "write"] : ["apply"];
  return [step];
}

function Step({ step, before, functions, seek, now }) {
  return html`<li class=${step.at <= now ? "" : "later"}>
    <button class="quiet took" title="Show this moment" onClick=${() => seek(step.at)}>${before ? duration(step.at - before.at) : "start"}</button>
    <div>${step.text}${functions.map((f) => html`
      <details><summary><code>${f.name}</code> <span class="muted">${f.file}</span></summary><pre tabindex="0">${f.text}</pre></details>`)}</div></li>`;
}

const duration = (ms) => ms < 1000 ? `+${Number(ms.toFixed(ms < 10 ? 1 : 0))} ms` : `+${(ms / 1000).toFixed(2)} s`;
