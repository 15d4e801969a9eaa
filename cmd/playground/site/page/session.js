// A cluster and the steps that change it. What this module does with a step must depend on nothing but the steps so far.
import { Machine } from "./machine.js";

/** @typedef {import("./link.js").Step} Step */
/** @typedef {import("./machine.js").Call} Call */
/** @typedef {import("./machine.js").Part} Part */
/**
 * @typedef {{ module: WebAssembly.Module, seed: number, lesson: string, snapshot?: Uint8Array, onlyChecks?: boolean }}
 *   Start with onlyChecks, the program checks the snapshot, and starts no cluster
 */

const home = "/home";
const pageBytes = 4096, hashBytes = 32; // a snapshot consists of whole pages, and of their hash
const startID = -1, freezeID = -2;

// A step that is still open after its patience continues in real time, as the steps "wait" arrive. Examples are a watch, and a put without a
// quorum. Labs and commands that only write much data get more patience, because there is nothing to watch.
const usualPatience = 1, longPatience = 600, viewPatience = 10; // seconds
const longScript = /^(fill|write [^&;|]*( && (wait \w+|status|kill \d))*|(retry|etcd) [^&;|]*)$/;

// If more time than this has passed for views, they could show events that never happen.
const mostDriftNanoseconds = 10e6;
const mostDriftBytes = 4 << 20; // of further memory, which the browser never gets back

export class Session {
  #respond;
  #machine;
  /** @type {{ restore: () => void, open: Set<number>, nanoseconds: number, size: number } | undefined} */
  #saved; // the machine after the last step, once a view has changed it
  /** @type {Set<number>} the inodes of the files that newFiles has returned */ #seen = new Set();

  /**
   * @param {WebAssembly.Module} module
   * @param {(part: Part) => void} respond
   */
  constructor(module, respond) {
    this.#respond = respond;
    this.#machine = new Machine(module, (part) => part.id === freezeID || respond(part));
  }

  /** @param {Start} start */
  async start({ seed, lesson, snapshot, onlyChecks }) {
    const machine = this.#machine;
    for (const dir of [home, "/tmp", "/opt", "/srv", "/var", "/var/lib"]) machine.disk.mkdir(dir, 0o700);
    if (snapshot) machine.disk.writeFile(`${home}/snapshot.db`, snapshot);
    await machine.boot(seed);
    machine.request(startID, { method: "POST", path: onlyChecks ? "check" : "start", body: lesson });
    machine.pass(longPatience, startID);
    if (machine.open.size) throw new Error("the cluster has not started");
    this.newFiles();
  }

  /**
   * take reports whether the step has written to a file, as each change of the replicated state does.
   * @type {(id: number, step: Step) => boolean} id is the position of the step, and identifies its response
   */
  take(id, step) {
    const machine = this.#machine, { writes } = machine.disk;
    if (this.#saved) {
      this.#saved.restore();
      machine.open = this.#saved.open;
      machine.disk.commit();
      this.#saved = undefined;
    }
    if ("wait" in step) {
      for (let i = 0; i < step.wait; i++) machine.pass(1); // one second at a time, as when the step was recorded
    } else if ("end" in step) {
      machine.abort(step.end);
      machine.pass(usualPatience, step.end);
    } else if ("input" in step) {
      machine.request(id, { method: "POST", path: "input", body: `${step.to} ${step.input}` });
      machine.pass(usualPatience, step.to);
    } else if ("run" in step) {
      machine.request(id, { method: "POST", path: "terminal", body: `${id} ${step.run}` });
      machine.pass(longScript.test(step.run) ? longPatience : usualPatience, id);
    } else {
      machine.request(id, { method: "POST", ...step.call });
      machine.pass(step.call.path.startsWith("lab/") ? longPatience : usualPatience, id);
    }
    return machine.disk.writes > writes;
  }

  /** @type {(id: number, call: Call) => void} answers a call that changes nothing, without any effect on later steps */
  view(id, call) {
    const machine = this.#machine, saved = this.#saved;
    const { open, nanoseconds, memory: { size } } = machine;
    if (!saved || nanoseconds - saved.nanoseconds > mostDriftNanoseconds || size > saved.size + mostDriftBytes) {
      if (saved) saved.restore();
      else this.#saved = { restore: machine.save(), open, nanoseconds, size };
      machine.open = new Set();
      machine.request(freezeID, { method: "POST", path: "freeze", body: "" });
    }
    machine.request(id, call);
    machine.pass(viewPatience, id);
    if (machine.open.delete(id)) this.#respond({ id, status: 504, ended: true });
  }

  /**
   * newFiles returns the files that have appeared since the last call: those in the working directory, and snapshots
   * anywhere else.
   * @returns {{ name: string, content: Uint8Array }[]}
   */
  newFiles(dir = "") {
    const { disk } = this.#machine;
    return disk.readdir(dir || "/").flatMap((name) => {
      const path = `${dir}/${name}`, stat = disk.stat(path);
      if (stat.isDirectory()) return name === "member" ? [] : this.newFiles(path);
      // Skip the small texts that scripts write, and files that are not complete yet.
      if (stat.size < pageBytes || disk.isOpen(stat.ino) || /\.(part|tmp)\b/.test(name)) return [];
      if (this.#seen.has(stat.ino) || dir !== home && stat.size % pageBytes !== hashBytes) return [];
      this.#seen.add(stat.ino);
      return [{ name, content: disk.readFile(path) }];
    });
  }
}
