// The text of a lab or a mission. Its commands run in the terminal, where the lab notices them.
import { byID, commandText, element, marked, paragraphs } from "./dom.js";

/**
 * The first two types are those of course/lab/state.go.
 * @typedef {{ kind: string, text: string, commands?: string[], ran?: number, at_once?: boolean, choices?: string[],
 *   view?: string, done: boolean, result?: string, verdict?: string, disturbed?: boolean, wants?: string }} StepState
 * @typedef {{ label?: string, title: string, conclusion?: string, minutes?: number, step: number, steps: StepState[],
 *   finished: boolean, mission?: boolean, hints?: string[], more_hints?: number, warning?: string,
 *   skipped?: number, goals?: { text: string, reached?: boolean, lost?: boolean, why?: string }[],
 *   repeat: { step: number }, files?: { etcd?: boolean, func: string, does: string }[] }} State
 * @typedef {object} Host
 * @property {(path: string, options?: RequestInit) => Promise<Response>} fetch sends a request to the cluster
 * @property {(line: string) => void} run runs a line in the terminal
 * @property {(state: State) => void} moved is called for the first state, and whenever the lab is at another step
 * @property {(to: State["repeat"]) => void} repeat starts a clean cluster, and takes the lab to a step
 * @property {() => HTMLElement} onward returns the link to the next lesson
 */

const pane = byID("guide", HTMLElement);
const controls = "input, .choices button, .main"; // with which the student continues, apart from the terminal

/** @type {(text: string) => string} names etcd's programs wherever they have the same command as upkeepctl */
export const forEtcd = (text) => text.replace(/upkeepctl(?= snapshot (restore|status))/g, "etcdutl")
  .replace(/upkeepctl(?! (inspect|maintenance|restore))/g, "etcdctl");

/** @type {(className: string, text?: string) => HTMLElement | ""} */
const note = (className, text) =>
  text ? element("div", { className: `note ${className}`, role: "status" }, ...paragraphs(forEtcd(text))) : "";

/** @type {(state: State) => HTMLElement | ""} */
const goalList = ({ goals }) => !goals ? "" : element("ul", { className: "goals", ariaLabel: "Goals" },
  ...goals.map(({ text, reached, lost, why }) => element("li", { className: reached ? "reached" : lost ? "lost" : "" },
    element("b", {}, reached ? "reached" : lost ? "lost" : "open"), element("span", {}, ...marked(text),
      lost ? " The data for this goal is gone. Restore a copy, or start again." : "",
      why && !lost ? element("small", {}, " ", ...marked(forEtcd(why))) : ""))));

export class Guide {
  /** @type {State | undefined} */ #state;
  #failure = "";
  #isSending = false;
  #started = ""; // the command that a button has started, until it ends
  #isClosed = false;
  // The field outlasts each drawing, because a command in the terminal must not erase a typed answer.
  #answer = element("input", { ariaLabel: "Answer", required: true, autocomplete: "off", maxLength: 100 });
  #host;

  /** @param {Host} host */
  constructor(host) { this.#host = host; }

  close() { this.#isClosed = true; }

  /** whether the lesson can end without a step of the student */
  get isWatching() { return Boolean(this.#state?.mission && !this.#state.finished); }

  /** repeat repeats the last question on a clean cluster, and reports whether this lesson has questions. */
  repeat() {
    if (!this.#state || this.#state.mission) return false;
    this.#host.repeat(this.#state.repeat);
    return true;
  }

  /** refresh gets the state of the lab, and shows it if it has changed. */
  async refresh() {
    const response = await this.#host.fetch("lab");
    if (!response.ok) return; // the copy of the cluster was too slow; the next step tries again
    /** @type {State} */ const state = await response.json();
    const old = this.#state;
    if (this.#isClosed || JSON.stringify(state) === JSON.stringify(old)) return;
    this.#state = state;
    if (state.step !== old?.step) this.#host.moved(state);
    this.#draw();
  }

  /** @param {string} line a line of the terminal that has ended */
  async ended(line) {
    await this.refresh();
    if (line !== this.#started) return;
    this.#started = "";
    this.#draw();
    if (document.activeElement === document.body) this.#focus(`.due button, ${controls}`); // Run has had it
  }

  /** @param {string} selector of a control in the open step. If there is none, the terminal gets the focus. */
  #focus(selector) {
    const control = pane.querySelector(`.open :is(${selector}), .onward`) ?? byID("line", HTMLElement);
    // On a phone, the keyboard would cover the text.
    const mayFocus = !control.matches("input, textarea") || matchMedia("(hover: hover)").matches;
    if (control instanceof HTMLElement && mayFocus) control.focus({ preventScroll: true });
  }

  /** @type {(action: string, body?: object) => Promise<void>} */
  async #send(action, body = {}) {
    this.#isSending = true;
    this.#answer.value = "";
    this.#draw();
    const response = await this.#host.fetch(`lab/${action}`, { method: "POST", body: JSON.stringify(body) });
    this.#failure = response.ok ? "" : await response.text();
    await this.refresh();
    this.#isSending = false;
    this.#draw();
    this.#focus(controls);
  }

  /** @type {(className: string, text: string, action: string, body?: object) => HTMLElement} */
  #button(className, text, action, body) {
    const onclick = () => this.#send(action, body);
    return element("button", { className, onclick, disabled: this.#isSending }, element("span", {}, ...marked(text)));
  }

  #draw() {
    const state = this.#state;
    if (!state || this.#isClosed) return;
    const { step, steps, mission, label, finished } = state, isTyping = document.activeElement === this.#answer;
    const place = finished ? state.skipped ? "skipped" : "done"
      : mission ? `about ${state.minutes} minutes` : `step ${step + 1} of ${steps.length}`;
    const text = element("div", { className: "prose" },
      ...steps.slice(0, step + 1).map((s, i) => this.#step(state, s, i === step)),
      note("wrong", this.#failure), finished ? this.#end(state) : "");
    pane.ariaBusy = String(this.#isSending || this.#started !== "");
    pane.replaceChildren(element("hgroup", {},
      element("p", { className: "kicker" }, `${mission ? "Mission" : `Lab ${label ?? ""}`} · ${place}`),
      element("h1", {}, state.title), element("progress", { max: steps.length, value: step, ariaLabel: place })), text);
    if (finished) pane.append(this.#host.onward());
    if (isTyping) this.#answer.focus({ preventScroll: true });
    // Show the end. At a new step, the response to the last one must stay visible, too.
    const isNew = finished || !mission && !steps[step].result && !this.#failure;
    const last = text.children[step - 1]?.querySelector(".note") ?? text.children[step];
    const end = mission && !state.hints ? 0 : text.scrollHeight;
    text.scrollTo({ top: isNew && last instanceof HTMLElement ? last.offsetTop - 12 : end });
    if (!isNew) text.querySelector(".due")?.scrollIntoView({ block: "nearest" });
  }

  /** @type {(state: State, step: StepState, isOpen: boolean) => HTMLElement} */
  #step(state, step, isOpen) {
    const { kind, commands = [], ran = 0, result, verdict, done } = step;
    return element("section", { className: isOpen ? "open" : "past" },
      state.mission ? "" : element("h2", { className: "kicker" }, kind), ...paragraphs(step.text), goalList(state),
      ...commands.map((line, i) => this.#command(forEtcd(line), i < ran ? "ran" : isOpen && i === ran ? "due" : "")),
      ...(state.hints ?? []).map((hint, i) => isOpen ? note("hint", `**Hint ${i + 1}.** ${hint}`) : ""),
      commands.length ? "" : note(!done ? "wrong" : kind === "predict" ? "" : "right", result),
      note(verdict?.endsWith("That is right.") ? "right" : "wrong", verdict),
      step.disturbed && state.steps.indexOf(step) >= state.repeat.step ? element("p", { className: "actions" },
        element("button", { className: "repeat", onclick: () => this.repeat() },
          "Repeat the question on a clean cluster")) : "",
      ...(isOpen ? this.#controls(state, step) : []));
  }

  /** @type {(line: string, state: string) => HTMLElement} */
  #command(line, state) {
    const onclick = () => {
      this.#started = line;
      this.#draw();
      this.#host.run(line);
    };
    const disabled = this.#isSending || this.#started !== "";
    return element("p", { className: `command ${state}` }, commandText(line),
      state === "due" ? element("button", { onclick, disabled, title: "Run it in the terminal" }, "Run") : "");
  }

  /** @type {(state: State, step: StepState) => (HTMLElement | "")[]} */
  #controls({ more_hints: hints, warning: strayed }, { kind, done, commands, choices, wants, at_once: isTimed }) {
    /** @type {(...children: (Node | string)[]) => HTMLElement} */
    const row = (...children) => element("p", { className: "actions" }, ...children);
    if (done || kind === "read") return [row(this.#button("main", "Continue", "answer", { answer: "" }))];
    if (kind === "rescue") {
      return [element("small", {}, "Use the terminal. The mission ends as soon as the cluster is well."),
        row(hints ? this.#button("", `Show a hint (${hints} left)`, "hint")
          : this.#button("", "Repair it for me", "skip"))];
    }
    const skip = this.#button("quiet", "Skip", "skip");
    const warning = note("hint", kind !== "predict" && strayed ? `${strayed} “Start again” resets it.` : "");
    if (commands) {
      const advice = `Type it in the terminal, or press Run.${isTimed ? " The clock waits for you." : ""}`;
      return [warning, row(element("small", {}, advice), skip)];
    }
    if (choices) {
      const buttons = choices.map((answer) => this.#button("", answer, "answer", { answer }));
      return [warning, element("div", { className: "choices" }, ...buttons), kind === "answer" ? row(skip) : ""];
    }
    const input = this.#answer;
    const form = element("form", { className: "actions", onsubmit: (event) => {
      event.preventDefault();
      this.#send("answer", { answer: input.value });
    } }, input, element("button", { className: "main", disabled: this.#isSending }, "Answer"));
    return [warning, wants ? element("small", {}, `Type ${wants}.`) : "", row(form, skip)];
  }

  /** @param {State} state */
  #end({ conclusion, skipped, files = [] }) {
    // Each function of etcd follows its counterpart, to which its description may refer.
    const pairs = files.map((f, i) => ({ ...f, i, pair: files.filter((other) => other.etcd === f.etcd).indexOf(f) }))
      .sort((a, b) => a.pair - b.pair);
    return element("section", { className: "end" },
      note("hint", skipped ? "You have skipped a part, so this lesson is not marked as done." : ""),
      note("right", conclusion),
      files.length ? element("h2", { className: "kicker" }, "In the source") : "",
      ...pairs.map(({ etcd, func, does, i }) => element("p", {},
        element("button", { className: "symbol", onclick: () => this.#host.run(`code ${i + 1}`) }, `code ${i + 1}`),
        ...marked(` ${etcd ? "etcd" : "Upkeep"}'s \`${func}\` ${does}.`))));
  }
}
