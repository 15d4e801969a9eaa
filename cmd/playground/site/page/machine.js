// A computer for the Go program, on which nothing happens by chance: it has its own clock, random numbers and disk, and no network.
// A running machine can be saved and restored. cmd/playground/doc.go explains why.
import "./wasm_exec.js";
import { constants, Disk } from "./disk.js";
import { free, Memory } from "./memory.js";

/** @typedef {{ method: string, path: string, body: string, user?: string, stream?: string }} Call an HTTP request */
/** @typedef {{ id: number, status?: number, chunk?: Uint8Array, ended?: true }} Part a part of the response to the call with this ID */

const firstSecond = Date.UTC(2026, 0, 1, 12) / 1000;
const readingNanoseconds = 100; // how long it takes to read the clock; Go's runtime expects time to pass

/** @type {Machine} the only machine of this worker; the global objects below belong to it */
let running;

/** @type {Record<string, unknown>} */
const fs = {
  constants,
  writeSync: (/** @type {number} */ _, /** @type {Uint8Array} */ text) => running.print(text),
  flock: (/** @type {Parameters<Disk["flock"]>} */ ...args) => running.disk.flock(...args),
  mmap: (/** @type {Parameters<Disk["mmap"]>} */ ...args) => running.disk.mmap(...args),
  freeBytes: () => running.disk.freeBytes(),
  munmap: (/** @type {number} */ address) => running.disk.munmap(address),
};
for (const name of "chmod chown close fchmod fchown fstat fsync ftruncate lchown link lstat mkdir open read readdir readlink rename rmdir stat symlink truncate unlink utimes write".split(" ")) {
  fs[name] = (/** @type {any[]} */ ...args) => running.callDisk(name, args);
}
Object.assign(globalThis, {
  fs,
  fetch: undefined, // without it, Go's HTTP client can reach only the network in its own memory
  host: {
    /** @type {(request: Function, abort: Function, constantBytes: number) => void} */
    connect(request, abort, constantBytes) {
      running.program = { request, abort };
      running.memory.constantBytes = constantBytes;
    },
    head: (/** @type {number} */ id, /** @type {number} */ status) => running.receive({ id, status }),
    chunk: (/** @type {number} */ id, /** @type {Uint8Array} */ chunk) => running.receive({ id, chunk }),
    end: (/** @type {number} */ id) => running.receive({ id, ended: true }),
  },
});
Object.assign(process, { cwd: () => running.disk.cwd, chdir: (/** @type {string} */ path) => { running.disk.cwd = path; } });

/** @param {Pick<Go, "_values" | "_goRefCounts" | "_idPool" | "_ids">} go has the objects that the program refers to */
const copyReferences = (go) =>
  ({ _values: [...go._values], _goRefCounts: [...go._goRefCounts], _idPool: [...go._idPool], _ids: new Map(go._ids) });

export class Machine {
  go = new Go();
  disk = new Disk(() => this.memory.buffer);
  /** @type {{ request: Function, abort: Function } | undefined} */ program;
  /** @type {Set<number>} the IDs of the calls that have not ended */ open = new Set();
  nanoseconds = 0;
  #random = 0;
  /** @type {Map<number, number>} the times of the timers, by their IDs */ #timers = new Map();
  #lastTimer = 0;
  /** @type {(() => void)[]} the results of calls to the disk */ #callbacks = [];
  #printed = "";
  /** @type {Memory} */ memory;
  #instance;
  #respond;

  /**
   * @param {WebAssembly.Module} module
   * @param {(part: Part) => void} respond
   */
  constructor(module, respond) {
    this.#respond = respond;
    const { go } = this, argument = (/** @type {number} */ sp, /** @type {number} */ n) => (sp >>> 0) + 8 * n;
    const read = (/** @type {number} */ address) => Number(go.mem.getBigInt64(address, true));
    const write = (/** @type {number} */ address, /** @type {number} */ value) => go.mem.setBigInt64(address, BigInt(value), true);
    /** @type {Record<string, (sp: number) => void>} sp is Go's stack pointer, which the arguments and the results follow */
    const imports = {
      "runtime.nanotime1": (sp) => write(argument(sp, 1), this.nanoseconds += readingNanoseconds),
      "runtime.walltime": (sp) => {
        write(argument(sp, 1), firstSecond + Math.floor(this.nanoseconds / 1e9));
        go.mem.setInt32(argument(sp, 2), this.nanoseconds % 1e9, true);
      },
      "runtime.scheduleTimeoutEvent": (sp) => {
        this.#timers.set(++this.#lastTimer, this.nanoseconds + read(argument(sp, 1)) * 1e6);
        go.mem.setInt32(argument(sp, 2), this.#lastTimer, true);
      },
      "runtime.clearTimeoutEvent": (sp) => { this.#timers.delete(go.mem.getInt32(argument(sp, 1), true)); },
      "runtime.getRandomData": (sp) => {
        const bytes = new Uint8Array(this.memory.buffer, read(argument(sp, 1)), read(argument(sp, 2)));
        for (let i = 0; i < bytes.length; i++) bytes[i] = this.#randomByte();
      },
      "runtime.resetMemoryDataView": () => {
        this.memory.grow();
        go.mem = new DataView(this.memory.buffer);
      },
    };
    Object.assign(go.importObject.gojs, imports);
    go.exit = () => { throw new Error(this.#printed.split("\n").slice(0, 30).join("\n") || "the program has ended"); };
    this.#instance = new WebAssembly.Instance(module, go.importObject);
    this.memory = new Memory(this.#instance.exports);
  }

  // #randomByte scrambles a counter with two rounds of multiplication. It is not meant to be secure.
  #randomByte() {
    let x = this.#random = (this.#random + 0x9e3779b9) | 0;
    x = Math.imul(x ^ x >>> 16, 0x85ebca6b);
    x = Math.imul(x ^ x >>> 13, 0xc2b2ae35);
    return x >>> 24;
  }

  /** @param {number} seed */
  async boot(seed) {
    this.#random = seed;
    running = this;
    const ended = this.go.run(this.#instance);
    this.#execute(() => {});
    if (!this.program) await ended; // throws the reason
  }

  /** save returns a function that returns to this moment, apart from the set open. It works until disk.commit. */
  save() {
    const restoreMemory = this.memory.save(this.disk.ownMemory()), restoreDisk = this.disk.save();
    const references = copyReferences(this.go), { nanoseconds } = this;
    const random = this.#random, timers = new Map(this.#timers), lastTimer = this.#lastTimer;
    return () => {
      restoreDisk(); // first, because a later map may lie in memory that was saved
      restoreMemory();
      Object.assign(this.go, copyReferences(references));
      this.nanoseconds = nanoseconds;
      this.#random = random;
      this.#timers = new Map(timers);
      this.#lastTimer = lastTimer;
    };
  }

  /** @param {() => void} enter passes an event to the program, which then runs until it has to wait for time or for the next request */
  #execute(enter) {
    for (let next = /** @type {(() => void) | undefined} */ (enter); next; next = this.#callbacks.shift()) next();
  }

  /** @type {(id: number, call: Call) => void} */
  request(id, call) {
    this.open.add(id);
    this.#execute(() => this.program?.request(id, call));
  }

  /** @param {number} id */
  abort(id) { this.#execute(() => this.program?.abort(id)); }

  /**
   * pass lets time pass, as fast as possible.
   * @param {number} seconds
   * @param {number} [id] a call whose end stops the time early
   */
  pass(seconds, id) {
    const end = this.nanoseconds + seconds * 1e9;
    while (id === undefined || this.open.has(id)) {
      const [timer, time] = [...this.#timers].sort((a, b) => a[1] - b[1])[0] ?? [0, Infinity];
      this.nanoseconds = Math.max(this.nanoseconds, Math.min(time, end));
      if (time > end) return;
      this.#timers.delete(timer);
      this.#execute(() => this.go._resume());
    }
  }

  // The program calls the following methods.

  /** @param {Part} part */
  receive(part) {
    if (!this.open.has(part.id)) return; // the calls of steps also continue while views are answered
    if (part.ended) this.open.delete(part.id);
    this.#respond(part);
  }

  /** @param {Uint8Array} text for standard output or standard error */
  print(text) {
    this.#printed = (this.#printed + new TextDecoder().decode(text)).slice(0, 64 << 10);
    return text.length;
  }

  /** @type {(name: string, args: any[]) => void} the last argument is the callback */
  callDisk(name, args) {
    const done = args.pop(), method = Reflect.get(this.disk, name);
    try {
      if (!method) throw Object.assign(new Error(name), { code: "ENOSYS" });
      const result = name === "write" && args[0] <= 2 ? this.print(args[1]) : method.apply(this.disk, args);
      this.#callbacks.push(() => {
        done(null, result);
        if (name === "read" || name === "write") free(args[1]); // Go makes a new buffer for each call
      });
    } catch (error) {
      if (!(error instanceof Error && "code" in error)) throw error;
      this.#callbacks.push(() => done(error));
    }
  }
}
