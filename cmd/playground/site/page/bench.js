// The screen with a cluster. It connects the guide, the picture and the terminal, and keeps the address up to date.
import { fetchFrom } from "./bridge.js";
import { Cluster } from "./cluster.js";
import { byID } from "./dom.js";
import { loadProgram } from "./files.js";
import { Guide } from "./guide.js";
import { format, obstacleTo } from "./link.js";
import { Picture } from "./picture.js";
import { showCode } from "./reading.js";
import { Terminal } from "./terminal.js";
import { showTour } from "./tour.js";

/**
 * @typedef {import("./link.js").Link} Link
 * @typedef {object} Host
 * @property {(link: Link) => void} begin opens another link
 * @property {(text: string) => void} notify
 * @property {(target: Window) => void} acceptDrops
 * @property {() => void} complete is called when the student has finished the lesson
 * @property {() => HTMLElement} onward returns the link to the next lesson
 */

const stage = byID("stage", HTMLElement), loading = byID("loading", HTMLElement), phase = byID("phase", HTMLElement);
const clock = byID("clock", HTMLButtonElement), share = byID("share", HTMLButtonElement);
export const progress = byID("progress", HTMLProgressElement);

/**
 * showPhase replaces the guide and the picture with a text.
 * @param {string} text
 * @param {number} [done] the position of the progress bar; without it, there is none
 */
export function showPhase(text, done) {
  if (!loading.isConnected) stage.replaceChildren(loading);
  byID("guide", HTMLElement).replaceChildren();
  phase.textContent = text;
  progress.hidden = done === undefined;
  progress.value = done ?? 0;
  clock.disabled = share.disabled = true;
}

export class Bench {
  /** @type {Picture | undefined} exists from the end of the replay until close */ #picture;
  /** @type {Guide | undefined} */ #guide;
  #isClosed = false;
  #obstacle = "";
  #stepView = ""; // the view that the current step of the lab asks for
  #link;
  #host;
  /** @type {Cluster} */ #cluster;
  /** @type {Terminal} */ #terminal;

  /**
   * @param {Link} link
   * @param {Host} host
   */
  constructor(link, host) {
    this.#link = { ...link };
    this.#host = host;
    this.#cluster = new Cluster({
      step: (position, step) => this.#step(position, step),
      end: () => {
        this.#picture?.tell("visibilitychange");
        this.#guide?.refresh();
      },
      file: (name, content) => this.#terminal.offer(name, content),
      change: () => this.#change(),
      failure: (reason) => this.#fail(`The cluster has ended: ${reason}`),
    });
    const goBack = (/** @type {number} */ to) =>
      host.begin({ ...this.#current, steps: this.#cluster.steps.slice(0, to) });
    this.#terminal = new Terminal(this.#cluster, goBack, (line) => line === "again" && Boolean(this.#guide?.repeat()));
  }

  get #current() { return { ...this.#link, view: this.#picture?.view ?? "", steps: this.#cluster.steps }; }

  close() {
    this.#isClosed = true;
    this.#picture?.frame.remove();
    this.#picture = undefined;
    this.#guide?.close();
    this.#cluster.close();
    this.#terminal.close();
  }

  /** @param {string} text */
  #fail(text) {
    if (this.#isClosed) return;
    this.close();
    showPhase(text);
  }

  /** @param {Uint8Array} [snapshot] starts the cluster, and replays the steps of the link */
  async open(snapshot) {
    const { seed, lesson, like, steps, build } = this.#link, cluster = this.#cluster;
    showPhase("Loading the program…", 0);
    const program = await loadProgram(progress).catch((e) => this.#fail(`The playground cannot start: ${e.message}`));
    if (!program || this.#isClosed) return;
    if (build && build !== program.build) {
      this.#host.notify("This link comes from another version of the playground. Its steps may have other results.");
    }
    this.#link.build = program.build;
    showPhase("Starting the members…", 1);
    const name = lesson || (like === "upkeep" ? like : ""); // see Tab.start
    await cluster.start({ module: program.module, seed, lesson: name, snapshot });
    for (const [i, step] of steps.entries()) {
      showPhase(`Replaying step ${i + 1} of ${steps.length}…`, i / steps.length);
      await cluster.replay(step);
    }
    await this.#show();
  }

  async #show() {
    const { lesson, steps, view } = this.#link, cluster = this.#cluster, fetch = fetchFrom(cluster);
    const connect = (/** @type {Window} */ inner) => this.#host.acceptDrops(Object.assign(inner, { fetch }));
    const picture = new Picture(view || (lesson.includes("/") ? "storage" : "file"), connect, () => this.#change());
    if (lesson.includes("/")) {
      const run = (/** @type {string} */ line) => this.#terminal.run(line);
      const repeat = (/** @type {object} */ to) => {
        const call = { path: "lab/replay", body: JSON.stringify(to), user: "", stream: "" };
        this.#host.begin({ ...this.#current, steps: [{ call }] });
      };
      const { onward } = this.#host;
      this.#guide = new Guide({ fetch, run, repeat, onward, moved: (state) => this.#moved(state, picture) });
      await this.#guide.refresh();
    }
    if (this.#isClosed) return;
    if (view) picture.show(view);
    this.#picture = picture;
    stage.replaceChildren(picture.frame);
    this.#showTour();
    this.#terminal.enable();
    clock.disabled = false;
    clock.onclick = () => cluster.runClock(!cluster.isClockRunning);
    cluster.runClock(steps.length === 0); // whoever opens a link first sees its state
  }

  /** @type {(state: import("./guide.js").State, picture: Picture) => void} */
  #moved({ steps, step, finished, skipped }, picture) {
    this.#cluster.isPatient = Boolean(steps[step]?.at_once);
    this.#stepView = steps[step]?.view ?? "";
    // The effect of the last command stays in view until the student runs the next one.
    if (this.#stepView && !steps[step - 1]?.commands) picture.show(this.#stepView);
    if (finished && !skipped && this.#picture) this.#host.complete(); // a link to the end of a lesson does not count
  }

  /** @type {import("./cluster.js").Observer["step"]} */
  #step(position, step) {
    const receive = this.#terminal.add(position, step);
    if (!("run" in step)) return receive;
    if (!this.#stepView) this.#picture?.follow(step.run);
    else if (!this.#guide?.isWatching) this.#picture?.show(this.#stepView);
    this.#picture?.tell("commandstart");
    return (part) => {
      receive?.(part);
      if (part.ended && this.#picture) this.#ended(step.run);
    };
  }

  /** @param {string} line */
  #ended(line) {
    const [, number] = /^code\s+(\d+)$/.exec(line) ?? [], { lesson } = this.#link;
    if (number && /^(lab|rescue)\//.test(lesson)) {
      showCode(lesson, Number(number)).catch((error) => this.#host.notify(error.message));
    }
    this.#picture?.tell("commandend");
    this.#guide?.ended(line);
    this.#showTour();
  }

  #showTour() {
    if (!this.#link.lesson) showTour(this.#current, (line) => this.#terminal.run(line));
  }

  #change() {
    if (!this.#picture) return;
    const { isClockRunning } = this.#cluster;
    clock.textContent = isClockRunning ? "Freeze" : "Unfreeze";
    clock.title = isClockRunning ? "Stop the clock of the cluster" : "Start the clock. Any command starts it, too.";
    if (!this.#obstacle && (this.#obstacle = obstacleTo(this.#current))) this.#host.notify(this.#obstacle);
    share.disabled = Boolean(this.#obstacle);
    if (!this.#obstacle) history.replaceState(null, "", format(this.#current));
    const showsTime = ["replication", "watchers"].includes(this.#picture.view);
    if (this.#cluster.isResting && !showsTime) return;
    this.#picture.tell("visibilitychange");
    if (this.#guide?.isWatching) this.#guide.refresh();
  }
}
