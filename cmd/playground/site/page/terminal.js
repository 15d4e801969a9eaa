// The terminal: the command line with its history and completion, and the list of steps with their output.
import { Answer, isEnter, wellFormed } from "./answer.js";
import { byID, element } from "./dom.js";

/** @typedef {import("./link.js").Step} Step */

const mostOutputCharacters = 100_000; // of one step; older output is removed
const clearScreen = "\x1b[H\x1b[2J";
const mostRows = 6; // of the command line
const mostDownloads = 3; // each one keeps its file in memory
const log = byID("log", HTMLElement), steps = byID("steps", HTMLOListElement);
const input = byID("line", HTMLTextAreaElement), words = byID("words", HTMLElement);
const enlarge = byID("enlarge", HTMLElement);

/** @type {(call: { path: string, body: string }) => string} describes a request of the console */
function describe({ path, body }) {
  const [, member, method] = /^members\/(\d+)\/v3\/(.*)/.exec(path) ?? [];
  if (member) return `console: ${method} on m${member}`;
  const [, argument = ""] = /^\{"\w+":"(.{0,80}?)"\}$/.exec(body) ?? [];
  if (path === "lab/answer" && !argument) return "lab: next";
  return `${path.startsWith("lab/") ? path.replace("/", ": ") : "console: " + path.replace(/^cluster\/(command)?|\/.*/, "")} ${argument}`;
}

/** @param {HTMLAnchorElement} link a download, whose memory is freed */
function withdraw(link) {
  URL.revokeObjectURL(link.href);
  link.parentElement?.remove();
}

/** @param {string} text is wrapped unless it has a table with borders, or its longest line belongs to a table */
const isTable = (text) => /^[|│] .* [|│]$/m.test(text)
  || /\S {2,}\S| [|│] /.test(text.split("\n").reduce((a, b) => b.length > a.length ? b : a));

function fitInput() { input.rows = Math.min(mostRows, input.value.split("\n").length); }

enlarge.onclick = () => {
  enlarge.textContent = byID("bench", HTMLElement).classList.toggle("enlarged") ? "Shrink" : "Enlarge";
};

// If the terminal gets lower, for example under the keyboard of a phone, its last visible line stays in view.
let logHeight = 0;
new ResizeObserver(() => {
  log.scrollTop += Math.max(0, logHeight - log.clientHeight);
  logHeight = log.clientHeight;
}).observe(log);

export class Terminal {
  /** @type {string[]} */ #history = [];
  #recalled = 0; // the position in the history, counted from its end; 0 is the line that is being typed
  #typed = "";
  /** @type {number[]} the positions of the commands that are running */ #running = [];
  /** @type {HTMLAnchorElement[]} */ #downloads = [];
  #entered = ""; // the last line that the user has entered in this tab, until it has started a download
  #taken = Promise.resolve(); // resolved when the last line has become a step
  #cluster;
  #goBack;
  #intercept;

  /**
   * @param {import("./cluster.js").Cluster} cluster
   * @param {(position: number) => void} goBack returns to the moment before a step
   * @param {(line: string) => boolean} intercept reports whether the page itself has executed a line
   */
  constructor(cluster, goBack, intercept) {
    this.#cluster = cluster;
    this.#goBack = goBack;
    this.#intercept = intercept;
    steps.replaceChildren();
    byID("prompt", HTMLFormElement).onsubmit = (event) => {
      event.preventDefault();
      this.run(input.value);
      input.value = "";
    };
    input.oninput = fitInput;
    input.onkeydown = (event) => this.#press(event);
  }

  enable() {
    input.disabled = false;
    if (matchMedia("(hover: hover)").matches) input.focus(); // on a phone, the keyboard would cover the page
  }

  close() {
    input.disabled = words.hidden = true;
    this.#downloads.forEach(withdraw);
  }

  /** @param {string} line */
  run(line) {
    this.#recalled = 0;
    this.#entered = line;
    words.hidden = true;
    const text = wellFormed(line.trim());
    if (!text || this.#intercept(text)) return;
    this.#taken = this.#taken.then(async () => { this.#cluster.take({ run: await this.#withoutProse(text) }); });
  }

  /** @param {string} text If it comes from a guide, only its commands become a step, and take room in the link. */
  async #withoutProse(text) {
    const mayHaveProse = text.includes("\n") && /^\s*\$ /m.test(text);
    return (mayHaveProse && (await this.#ask("commands", text)).trimEnd()) || text;
  }

  /** @type {(path: string, body: string) => Promise<string>} sends a request that changes nothing */
  async #ask(path, body) {
    const decoder = new TextDecoder();
    let text = "";
    await this.#cluster.view({ method: "POST", path, body }, ({ chunk }) => {
      text += decoder.decode(chunk, { stream: true });
    });
    return text;
  }

  /** @param {KeyboardEvent} event */
  #press(event) {
    const newest = this.#running.at(-1);
    const inFirstLine = !input.value.slice(0, input.selectionStart).includes("\n");
    const inLastLine = !input.value.includes("\n", input.selectionEnd);
    if (isEnter(event)) {
      input.form?.requestSubmit();
    } else if (event.key === "ArrowUp" && inFirstLine || event.key === "ArrowDown" && inLastLine) {
      if (this.#recalled === 0) this.#typed = input.value;
      this.#recalled = Math.max(0, Math.min(this.#history.length, this.#recalled + (event.key === "ArrowUp" ? 1 : -1)));
      input.value = this.#recalled ? this.#history[this.#history.length - this.#recalled] : this.#typed;
    } else if (event.key === "Tab" && !event.shiftKey && input.value) { // in an empty line, Tab moves the focus
      this.#complete(input.value);
    } else if (event.key === "c" && event.ctrlKey && input.selectionStart === input.selectionEnd) {
      if (newest === undefined) input.value = "";
      else this.#cluster.interrupt(newest);
    } else {
      return;
    }
    event.preventDefault();
    fitInput();
  }

  /** @param {string} line */
  async #complete(line) {
    const found = (await this.#ask("complete", line)).split("\n").filter(Boolean);
    if (input.value !== line) return;
    words.hidden = found.length < 2;
    words.textContent = found.join(" ");
    if (!found.length) return;
    let common = found[0];
    while (!found.every((word) => word.startsWith(common))) common = common.slice(0, -1);
    input.value = line.replace(/\S*$/, () => found.length === 1 ? common + " " : common);
  }

  /** @type {(position: number, step: Step) => import("./cluster.js").Receiver | undefined} adds a step to the list */
  add(position, step) {
    const back = element("button", { className: "quiet", title: "Go back to the moment before this step", onclick: () => this.#goBack(position) }, "↶");
    back.ariaLabel = back.title;
    if ("call" in step) this.#append(element("li", { className: "call" }, element("p", {}, element("code", {}, describe(step.call)), back)));
    if (!("run" in step)) return undefined;

    if (this.#history.at(-1) !== step.run) this.#history.push(step.run);
    this.#running.push(position);
    const stop = element("button", { className: "quiet stop", title: "Ctrl-C", onclick: () => this.#cluster.interrupt(position) }, "running… stop");
    const output = element("pre", {}), decoder = new TextDecoder();
    const command = element("code", {}, step.run.replace(/^\$ /, ""));
    this.#append(element("li", { className: "run" }, element("p", {}, command, stop, back), output));
    log.scrollTop = log.scrollHeight;
    const send = (/** @type {string} */ lines) => this.#cluster.take({ input: lines, to: position });
    const answer = new Answer(output, input, send, () => this.#cluster.interrupt(position));
    let text = "", frame = 0;
    const draw = () => {
      cancelAnimationFrame(frame);
      frame = 0;
      const look = isTable(text) ? { className: "", tabIndex: 0 } : { className: "plain" }; // a table may scroll
      this.#follow(() => { Object.assign(output, { textContent: text }, look); });
    };
    return ({ chunk, ended }) => {
      const piece = decoder.decode(chunk, { stream: !ended });
      if (piece === clearScreen) {
        text = "";
        for (const item of log.querySelectorAll("li")) item.hidden = !item.querySelector(".stop");
      } else if (!answer.ask(piece)) {
        text = (text + piece).slice(-mostOutputCharacters);
      }
      if (!ended) {
        frame ||= requestAnimationFrame(draw);
        return;
      }
      draw();
      stop.remove();
      answer.close();
      this.#running = this.#running.filter((other) => other !== position);
    };
  }

  /**
   * offer shows a link to a file. The download starts at once only if the user has just typed the name of the file, so that the steps of a link
   * cannot start one.
   * @param {string} name
   * @param {Uint8Array} content
   */
  offer(name, content) {
    const href = URL.createObjectURL(new Blob([/** @type {ArrayBuffer} */ (content.buffer)], { type: "application/octet-stream" }));
    // Names come from links, too. With this ending, no system executes the file.
    const download = name.endsWith(".db") ? name : name + ".db";
    const link = element("a", { className: "button", href, download }, `Download ${download}`);
    this.#append(element("li", {}, link));
    if (this.#downloads.push(link) > mostDownloads) this.#downloads.splice(0, 1).forEach(withdraw);
    if (!this.#entered.includes("save") || !this.#entered.includes(name)) return;
    this.#entered = "";
    link.click();
  }

  /** @param {Element} item */
  #append(item) { this.#follow(() => steps.append(item)); }

  /** @param {() => void} change a change of the list, whose end stays visible unless the user has scrolled up */
  #follow(change) {
    const atEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 40;
    change();
    if (atEnd) log.scrollTop = log.scrollHeight;
  }
}
