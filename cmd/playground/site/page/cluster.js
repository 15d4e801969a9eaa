// The page's side of the cluster in the worker: its steps, its clock, and the responses to requests.

/** @typedef {import("./link.js").Step} Step */
/** @typedef {(part: import("./machine.js").Part) => void} Receiver */
/**
 * @typedef {object} Observer
 * @property {(position: number, step: Step) => Receiver | undefined} step is called before each step that is not a wait
 * @property {() => void} end is called when such a step has ended
 * @property {(name: string, content: Uint8Array) => void} file is called when a command has written a file
 * @property {() => void} change is called when the steps or the state of the clock have changed
 * @property {(reason: string) => void} failure is called if the cluster cannot continue
 */

// After this time without a step, the clock stops. Otherwise, a forgotten tab would use the processor, and its link would take long to replay.
const idleSeconds = 60;

const startID = -1, firstViewID = -10;

export class Cluster {
  /** @type {Step[]} */ steps = [];
  isPatient = false; // if set, time passes only while a step is open, so that the student can type at any speed
  #worker = new Worker("worker.js", { type: "module" });
  /** @type {Map<number, Receiver[]>} by the IDs of the open requests */ #receivers = new Map();
  /** @type {(() => void)[]} one for each order that the worker has not completed */ #pending = [];
  #nextView = firstViewID;
  #secondsLeft = 0;
  #quietSeconds = 0; // since the last step of the user, or the last write to a file
  #isTicking = false;
  #taken = Promise.resolve(); // resolved when the worker has taken the last step of the user
  #observer;

  /** @param {Observer} observer */
  constructor(observer) {
    this.#observer = observer;
    this.#worker.onerror = (event) => this.#fail(event.message || "the worker cannot be loaded");
    this.#worker.onmessage = (/** @type {MessageEvent<import("./worker.js").Report>} */ { data }) => {
      if ("part" in data) {
        this.#receivers.get(data.part.id)?.forEach((receive) => receive(data.part));
        if (data.part.ended) this.#receivers.delete(data.part.id);
        if (data.part.ended && data.part.id >= 0) observer.end();
      } else if ("file" in data) observer.file(data.file.name, data.file.content);
      else if ("written" in data) this.#quietSeconds = 0;
      else if ("done" in data) this.#pending.shift()?.();
      else this.#fail(data.failure);
    };
  }

  /** @param {string} reason */
  #fail(reason) {
    this.close();
    this.#observer.failure(reason);
  }

  /** close ends the worker. Pending promises are never resolved. */
  close() {
    this.#worker.onmessage = null;
    this.#worker.terminate();
    this.#secondsLeft = 0;
  }

  /** @type {(order: import("./worker.js").Order) => Promise<void>} */
  #order(order) {
    this.#worker.postMessage(order);
    return new Promise((resolve) => { this.#pending.push(resolve); });
  }

  /** @type {(start: import("./session.js").Start) => Promise<void>} */
  start(start) {
    // The response has a body only if the start has failed.
    this.#receivers.set(startID, [({ chunk }) => chunk && this.#fail(new TextDecoder().decode(chunk))]);
    return this.#order({ start });
  }

  /**
   * replay takes a step without starting the clock.
   * @param {Step} step
   * @param {Receiver} [receive]
   */
  replay(step, receive) {
    const id = this.steps.length, last = this.steps[id - 1];
    if ("wait" in step && last && "wait" in last) this.steps[id - 1] = { wait: last.wait + step.wait };
    else this.steps.push(step);
    if ("run" in step || "call" in step) this.#receivers.set(id, [this.#observer.step(id, step), receive].flatMap((r) => r ?? []));
    return this.#order({ id, step });
  }

  /**
   * take takes a step of the user, and returns its position.
   * @param {Step} step
   * @param {Receiver} [receive]
   */
  take(step, receive) {
    this.#taken = this.replay(step, receive);
    this.runClock(true);
    return this.steps.length - 1;
  }

  /** @param {number} position of a step that is interrupted, unless it has ended */
  interrupt(position) {
    if (this.#receivers.has(position)) this.take({ end: position });
  }

  /** @type {(call: import("./machine.js").Call, receive: Receiver) => Promise<void>} sends a request that is not a step */
  view(call, receive) {
    const id = this.#nextView--;
    this.#receivers.set(id, [receive]);
    return this.#order({ id, view: call });
  }

  get isClockRunning() { return this.#secondsLeft > 0; }

  /** isResting reports whether views can skip this second. They cost more than the cluster, and nothing happens. */
  get isResting() { return this.isClockRunning && this.#quietSeconds > 3 && this.#quietSeconds % 5 > 0; }

  /** @param {boolean} on */
  runClock(on) {
    this.#secondsLeft = on ? idleSeconds : 0;
    this.#quietSeconds = 0;
    this.#observer.change();
    if (!this.#isTicking) this.#tick();
  }

  async #tick() {
    this.#isTicking = true;
    for (let last = Promise.resolve(); ;) {
      await Promise.all([last, new Promise((resolve) => setTimeout(resolve, 1000))]);
      await this.#taken;
      if (!this.isClockRunning) break;
      if (this.isPatient && ![...this.#receivers.keys()].some((id) => id >= 0)) continue;
      this.#secondsLeft--;
      this.#quietSeconds++;
      last = this.replay({ wait: 1 });
      this.#observer.change();
    }
    this.#isTicking = false;
  }
}
