// The memory and the registers of the program, which can be saved and restored.

const pageBytes = 64 << 10, blockBytes = 1 << 20;
const mostBytes = 2 ** 31;

export class Memory {
  /** The memory below this address never changes. */ constantBytes = 0;
  /** @type {Uint8Array[]} hold the saved state, and are used again for the next one */ #blocks = [];
  #memory;
  #registers;
  #firstBytes;

  /** @param {WebAssembly.Exports} exports */
  constructor(exports) {
    this.#memory = /** @type {WebAssembly.Memory} */ (exports.mem);
    this.#registers = Object.values(exports).filter((value) => value instanceof WebAssembly.Global);
    this.#firstBytes = this.buffer.byteLength;
  }

  get buffer() { return this.#memory.buffer; }

  /** size is what the program has asked for (countPages in ../wasm.go). After a restore, the buffer may be larger. */
  get size() { return this.#firstBytes + this.#registers.at(-1)?.value * pageBytes; }

  grow() {
    if (this.size > mostBytes) throw new Error("the cluster needs more than 2 GiB of memory");
    if (this.size > this.buffer.byteLength) this.#memory.grow((this.size - this.buffer.byteLength) / pageBytes);
  }

  /**
   * save returns a function that restores the current state. It works until the next call of save.
   * @param {[number, number][]} skipped ranges that somebody else restores, in ascending order
   */
  save(skipped) {
    const { size } = this, values = this.#registers.map((register) => register.value);
    /** @type {[address: number, content: Uint8Array][]} */ const pieces = [];
    let address = this.constantBytes;
    for (const [start, end] of [...skipped, [size, size]]) {
      for (; address < start; address += blockBytes) {
        const block = this.#blocks[pieces.length] ??= new Uint8Array(blockBytes);
        const content = block.subarray(0, start - address);
        content.set(new Uint8Array(this.buffer, address, content.length));
        pieces.push([address, content]);
      }
      address = end;
    }
    return () => {
      // Go expects zeros in new memory. A page that is only read needs no physical memory.
      const added = new Int32Array(this.buffer, size, (this.size - size) / 4);
      for (let i = 0; i < added.length; i++) if (added[i]) added[i] = 0;
      for (const [at, content] of pieces) new Uint8Array(this.buffer).set(content, at);
      this.#registers.forEach((register, i) => { register.value = values[i]; });
    };
  }
}

/** @param {Uint8Array} bytes are freed at once, if the browser can. Its garbage collector would let 100 MB pile up. */
export function free(bytes) { Reflect.get(bytes.buffer, "transfer")?.call(bytes.buffer, 0); }
