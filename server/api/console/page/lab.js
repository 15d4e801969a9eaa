// The panel of a lab. It shows what to read, to predict, to do and to answer.
import { html, useState, useEffect, useRef } from "./ui.js";
import { Action } from "./action.js";
import { useApp } from "./app.js";
import { lab, labAgain } from "./api.js";
import { caughtUp, useMoment } from "./moment.js";
import { usePoll } from "./poll.js";
import { typed } from "./replication/actions.js";

export function Lab() {
  const { go, perform } = useApp();
  const { value: latest, error } = usePoll(() => lab(), [], 2000);
  const value = useMoment(latest);
  const [state, show] = useState(null); // the latest state, from polling or from the response to an answer
  const [busy, work] = useState(false);
  const [failure, fail] = useState("");
  const panel = useRef(), hadFocus = useRef(false);
  useEffect(() => {
    if (value && !busy) show(value);
  }, [value]);
  const step = state?.steps[state.step];
  useEffect(() => {
    if (step?.view) go(step.view);
    panel.current?.querySelector("li.open, .end")?.scrollIntoView({ block: "nearest" });
  }, [state?.number, state?.step]);
  // A control loses the focus while it is disabled, so the next one gets it afterwards.
  useEffect(() => {
    if (busy || !hadFocus.current) return;
    hadFocus.current = false;
    if (document.activeElement !== document.body) return;
    panel.current?.querySelector("li.open :is(input, button), .prompt input")?.focus({ preventScroll: true });
  }, [busy]);
  if (!state) return html`<aside class="lab" aria-label="Lab">
    <p role="status">${error && !value ? error.message : "Starting the lab…"}</p></aside>`;

  const send = async (path, body = {}) => {
    hadFocus.current = panel.current.contains(document.activeElement);
    work(true);
    fail("");
    try {
      const next = await lab(path, body, { timeout: 120000 });
      await caughtUp();
      show(next);
      return next;
    } catch (err) {
      fail(err.message);
      throw err;
    } finally {
      work(false);
    }
  };
  const quietly = (path, body) => send(path, body).catch(() => {}); // the panel shows the error
  const again = () => labAgain().then(() => show(null), (err) => fail(err.message));
  const run = () => perform({ line: step.commands.join(" && "), run: async () => {
    const next = await send("/run");
    if (next.step === state.step && !next.steps[next.step].done) throw new Error("the result is not as expected, see the lab");
  } });
  return html`<aside class="lab" aria-label="Lab" ref=${panel}>
    <h2>${state.mission ? "Rescue: " : state.label ? `Lab ${state.label}: ` : ""}${state.title}</h2>
    ${state.about && html`<p class="muted">${state.about}</p>`}
    <ol>${state.steps.slice(0, state.step + 1).map((s, i) => html`<li key=${i} class=${i === state.step ? "open" : "done"} aria-current=${i === state.step ? "step" : null}>
      <${Text} text=${s.text} />
      ${state.goals && html`<${Goals} goals=${state.goals} />`}
      ${!(s.done && isOutput(s.result)) && s.commands?.map((c) => html`<code class="line"><span aria-hidden="true">$ </span>${c}</code>`)}
      ${i === state.step && !s.done && html`<${Act} step=${s} busy=${busy} run=${run} answer=${(answer) => quietly("/answer", { answer })} />`}
      ${s.result && html`<div class="outcome" role="status">${isOutput(s.result) ? html`<code class="output">${s.result}</code>` : html`<${Text} text=${s.result} />`}</div>`}
      ${s.verdict && html`<div class="outcome"><${Text} text=${s.verdict} /></div>`}
      ${s.disturbed && i >= state.repeat.step && !state.finished && html`<p class="actions">
        <button disabled=${busy} onClick=${again}>Repeat the question on a clean cluster</button></p>`}
      ${i === state.step && s.done && html`<p class="actions"><button class="main" disabled=${busy} onClick=${() => quietly("/answer", { answer: "" })}>Next</button></p>`}</li>`)}</ol>
    ${!state.finished && state.hints?.map((hint) => html`<div class="outcome"><${Text} text=${hint} /></div>`)}
    ${failure && html`<div class="failure" role="alert"><${Text} text=${failure} /></div>`}
    ${state.finished && html`<div class="end"><h2>${state.skipped ? "Not done: you have skipped a part" : "Done"}</h2>
      ${state.conclusion && html`<${Text} text=${state.conclusion} />`}
      ${state.files?.length > 0 && html`<p>Where this happens in the code:</p>
      <dl>${state.files.map((f) => html`<dt><code>${f.func ? f.func + " in " : ""}${f.etcd ? "etcd: " : ""}<a href=${f.url} target="_blank" rel="noreferrer">${f.path}</a></code></dt>
        <dd>${f.does}${f.source && html`<details><summary>Show the function</summary><code class="output">${f.source}</code></details>`}</dd>`)}</dl>`}</div>`}
    ${(state.mission || state.finished) && html`<${Prompt} />`}
    ${state.virtual && html`<p class="actions"><span class="muted">Time</span>${times.map(([title, by]) => html`
      <${Action} act=${() => perform(typed("advance " + by))} isRepeatable>${title}</${Action}>`)}</p>`}
    <p class="actions">${!state.mission && html`<button class="quiet" disabled=${busy || state.step === 0} onClick=${() => quietly("/back")}>Back</button>`}
      ${!state.finished && state.more_hints && html`<${Action} act=${() => quietly("/hint")}>Show a hint</${Action}>`}
      ${!state.finished && html`<button class="quiet" disabled=${busy} onClick=${() => quietly("/skip")}>${state.mission ? "Repair it for me" : "Skip"}</button>`}</p>
  </aside>`;
}

const times = [["+1 minute", "1m"], ["+1 hour", "1h"], ["+1 day", "24h"]];

/** @param {{ goals: { text: string, reached?: boolean, lost?: boolean, why?: string }[] }} mission */
function Goals({ goals }) {
  const gone = " The data for this goal is gone. Restore a copy, or start the mission again.";
  const textOf = ({ text, reached, lost, why = "" }) =>
    reached ? `**✓ Reached:** ${text}` : lost ? `**✗ Lost:** ${text}${gone}` : `**Open:** ${text} ${why}`;
  return html`<div class="outcome goals" role="status" aria-label="Goals">${goals.map((goal) => html`
    <${Text} text=${textOf(goal)} />`)}
  </div>`;
}

// Prompt runs typed commands, as the terminal does.
function Prompt() {
  const [line, type] = useState("");
  const [output, print] = useState("");
  const [busy, work] = useState(false);
  const run = async (e) => {
    e.preventDefault();
    work(true);
    type("");
    try {
      const { output } = await lab("/command", { line }, { timeout: 120000 });
      await caughtUp();
      print(`$ ${line}\n${output}`);
    } catch (err) {
      print(`$ ${line}\n${err.message}`);
    } finally {
      work(false);
    }
  };
  return html`<form class="prompt" onSubmit=${run}>
    <p class="actions"><input aria-label="Command" placeholder="upkeepctl alarm list" value=${line} onInput=${(e) => type(e.target.value)} required /><button class="main" disabled=${busy}>${busy ? "Running…" : "Run"}</button></p>
    ${output && html`<code class="output" role="status">${output}</code>`}</form>`;
}

// isOutput returns whether a result is the output of the step's commands, which begins with the commands themselves.
const isOutput = (result) => result?.startsWith("$ ");

function Act({ step, busy, run, answer }) {
  const [text, setText] = useState("");
  if (step.choices?.length) return html`<div class="choices">${step.choices.map((c) => html`<button disabled=${busy} onClick=${() => answer(c)}><${Text} text=${c} /></button>`)}</div>`;
  if (step.kind === "predict" || step.kind === "answer") {
    return html`<form class="actions" onSubmit=${(e) => { e.preventDefault(); answer(text); }}>
      <input aria-label="Answer" value=${text} onInput=${(e) => setText(e.target.value)} required />
      <button class="main" disabled=${busy}>Answer</button>
      ${step.wants && html`<small>Type ${step.wants}.</small>`}</form>`;
  }
  if (step.kind === "rescue") return html`<p class="muted">The program notices when the cluster is well again. Use the shell in the terminal, the views of this page, or the line below, which takes <code>upkeepctl</code>, <code>etcdctl</code> and <code>member help</code>.</p>`;
  return html`<p class="actions">${step.commands?.length ? html`<button class="main" disabled=${busy} onClick=${run}>${busy ? "Running…" : "Run"}</button>`
    : html`<button class="main" disabled=${busy} onClick=${() => answer("")}>Next</button>`}</p>`;
}

// Text supports only **bold** and `code`.
const Text = ({ text }) => (text || "").split("\n\n").map((paragraph) => html`<p class="plain">${paragraph.split(/(\*\*[^*]+\*\*|`[^`]+`)/).map((piece) =>
  piece.startsWith("**") && piece.length > 4 ? html`<strong>${piece.slice(2, -2)}</strong>` : piece.startsWith("`") && piece.length > 2 ? html`<code>${piece.slice(1, -1)}</code>` : piece)}</p>`);
