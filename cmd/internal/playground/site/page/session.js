// A cluster and the steps that change it. What this module does with a step must depend on nothing but the steps so far.
import { Machine } from "./machine.js";

/** @typedef {import("./link.js").Step} Step */
/** @typedef {import("./machine.js").Call} Call */
/** @typedef {import("./machine.js").Part} Part */

const home = "/home";
const startID = -1, freezeID = -2;

// A step that is still open after its patience continues in real time, as the steps "wait" arrive. Examples are a watch, and a put without a
// quorum. Labs and commands that only write much data get more patience, because there is nothing to watch.
const usualPatience = 1, longPatience = 600, viewPatience = 10; // seconds
const longScript = /^(fill|write [^&;|]*( && (wait \w+|status|kill \d))*|(retry|etcd) [^&;|]*)$/;

// If more time than this has passed in the copy, it could show events that never happen.
const mostDriftNanoseconds = 10e6;

export class Session {
  #module;
  #respond;
  #original;
  /** @type {Machine | undefined} answers the views */ #copy;
  #isCopyCurrent = false;
  /** @type {Set<number>} the inodes of the files that newFiles has returned */ #seen = new Set();

  /**
   * @param {WebAssembly.Module} module
   * @param {(part: Part) => void} respond
   */
  constructor(module, respond) {
    this.#module = module;
    this.#respond = respond;
    this.#original = new Machine(module, respond);
  }

  /** @type {(seed: number, lesson: string, snapshot?: Uint8Array) => Promise<void>} */
  async start(seed, lesson, snapshot) {
    const machine = this.#original;
    for (const dir of [home, "/tmp", "/opt", "/srv", "/var", "/var/lib"]) machine.disk.mkdir(dir, 0o700);
    if (snapshot) machine.disk.writeFile(`${home}/snapshot.db`, snapshot);
    await machine.boot(seed);
    machine.request(startID, { method: "POST", path: "start", body: lesson });
    machine.pass(longPatience, startID);
    if (machine.open.size) throw new Error("the cluster has not started");
    this.newFiles();
  }

  /** @type {(id: number, step: Step) => void} id is the position of the step, and identifies its response */
  take(id, step) {
    const machine = this.#original;
    this.#isCopyCurrent = false;
    if ("wait" in step) {
      for (let i = 0; i < step.wait; i++) machine.pass(1); // one second at a time, as when the step was recorded
    } else if ("end" in step) {
      machine.abort(step.end);
      machine.pass(usualPatience, step.end);
    } else if ("input" in step) {
      machine.request(id, { method: "POST", path: "input", body: `${step.to} ${step.input}` });
      machine.pass(usualPatience, step.to);
    } else if ("run" in step) {
      const call = step.plain ? { path: "plain", body: step.run } : { path: "terminal", body: `${id} ${step.run}` };
      machine.request(id, { method: "POST", ...call });
      machine.pass(longScript.test(step.run) ? longPatience : usualPatience, id);
    } else {
      machine.request(id, { method: "POST", ...step.call });
      machine.pass(step.call.path.startsWith("lab/") ? longPatience : usualPatience, id);
    }
  }

  /** @type {(id: number, call: Call) => void} answers a call that changes nothing, without any effect on later steps */
  view(id, call) {
    if (!this.#copy || !this.#isCopyCurrent || this.#copy.nanoseconds - this.#original.nanoseconds > mostDriftNanoseconds) {
      if (!this.#copy || this.#copy.isBloated) this.#copy = new Machine(this.#module, (part) => part.id === freezeID || this.#respond(part));
      this.#copy.copyFrom(this.#original);
      this.#copy.request(freezeID, { method: "POST", path: "freeze", body: "" });
      this.#isCopyCurrent = true;
    }
    this.#copy.request(id, call);
    this.#copy.pass(viewPatience, id);
    if (this.#copy.open.delete(id)) this.#respond({ id, status: 504, ended: true });
  }

  /** @returns {{ name: string, content: Uint8Array }[]} the files that have appeared in the working directory since the last call */
  newFiles() {
    const { disk } = this.#original;
    return disk.readdir(home).flatMap((name) => {
      const stat = disk.stat(`${home}/${name}`);
      // Skip the small texts that scripts write, and files that are not complete yet.
      if (stat.size < 4096 || disk.isOpen(stat.ino)) return [];
      if (stat.isDirectory() || this.#seen.has(stat.ino) || /\.(part|tmp)\b/.test(name)) return [];
      this.#seen.add(stat.ino);
      return [{ name, content: disk.readFile(`${home}/${name}`) }];
    });
  }
}
