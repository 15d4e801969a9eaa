// One scene on the screen: its title, the picture, the words of the current step, and the buttons.
import { html, useEffect } from "../ui.js";

// The playground adds this element to its copies of the scenes. It has the address of the playground.
const playground = () => document.querySelector("meta[name=playground]")?.content;

// Onward is the link at the end of a scene. In a chapter of the playground, the frame names the next lesson.
function Onward({ name }) {
  const next = frameElement?.dataset.next;
  useEffect(() => { frameElement?.dispatchEvent(new Event("ended")); }, []);
  return next ? html`<a class="button onward" href=${next} target="_parent">Continue →</a>`
    : html`<a class="button" href=${`${playground()}#lesson=scenes/${name}`}>Try it yourself</a>`;
}

// Scene draws a Show. act returns the handler for an action of main.js. several is set if the page has other scenes.
export function Scene({ show, scale, act, several, isLast }) {
  const { story: { name, title, steps }, step, question } = show;
  return html`<main class="scene">
    <div class="top"><h1>${title}</h1>${step > question && html`<p class="asked">Question: ${steps[question].text}</p>`}</div>
    <div class="screen">${show.film.picture(show.time, scale)}</div>
    <div class=${show.isLeaving ? "words past" : "words"} role="status"><${Words} step=${steps[step]} chosen=${show.chosen} choose=${act("choose")} /></div>
    <div class="controls" role="group" aria-label="Steps">
      <button onClick=${act("back")} disabled=${step === 0 && !several} title="Left arrow">◂ Back</button>
      <button class="main" onClick=${act("toggle")} title="Space">${show.isRunning ? "Stop" : show.hasEnded ? "Play again" : "Play"}</button>
      <button onClick=${act("next")} disabled=${show.hasEnded && !several} title="Right arrow">${show.hasEnded && several && !isLast ? "Next scene" : "Next"} ▸</button>
      <ol>${steps.map((s, i) => html`<li><button class=${i <= step ? "seen" : ""} tabindex="-1" aria-label=${`Step ${i + 1}`} onClick=${() => act("jump")(i)}></button></li>`)}</ol>
      <output>${step + 1} / ${steps.length}</output>
      ${show.hasEnded && playground() && html`<${Onward} name=${name} />`}
      ${several && html`<a class="button" href="#">All scenes</a>`}
      <button onClick=${act("fill")} title="F">Full screen</button>
    </div>
  </main>`;
}

function Words({ step: { text, choices, right }, chosen, choose }) {
  if (choices) {
    return html`<p class="question">${text}</p>
      <p class="options">${choices.map((c, i) => html`<button aria-pressed=${c === chosen} onClick=${() => choose(i)}><b>${i + 1}</b> ${c}</button>`)}</p>`;
  }
  if (!right) return html`<p>${text}</p>`;
  return html`<p class="verdict"><b>Answer: ${right}.</b> ${chosen && html`<small>${chosen === right ? "✓ You were right." : `You chose “${chosen}”.`}</small>`}</p><p>${text}</p>`;
}
