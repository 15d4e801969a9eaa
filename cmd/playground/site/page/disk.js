// A file system in memory, with the functions of Node's module fs that Go calls, and with locks and memory maps for bbolt.
import { free } from "./memory.js";

export const constants = { O_WRONLY: 1, O_RDWR: 2, O_CREAT: 64, O_EXCL: 128, O_TRUNC: 512, O_APPEND: 1024, O_DIRECTORY: 65536 };

const chunkBytes = 64 << 10;
const mostChunks = (1 << 30) / chunkBytes;
const mostInodes = 10_000;

/** @typedef {Uint8Array | number} Chunk A mapped file is stored only in its map, so its chunks are addresses. */
/**
 * @typedef {object} Inode
 * @property {Map<string, number> | null} entries of a directory; null for a file
 * @property {(Chunk | undefined)[]} chunks of a file; missing ones contain zeros
 * @property {number} size
 * @property {number} mode
 * @property {number} links
 */
/** @typedef {{ ino: number, position: number, appends: boolean, lock: string }} OpenFile */
/** @typedef {{ ino: number, length: number }} Mapping a buffer in the memory of the program; ino is 0 while it is unused */

/** @type {(code: string) => never} */
const fail = (code) => { throw Object.assign(new Error(code), { code }); };

/** @type {(inodes: Map<number, Inode>) => Map<number, Inode>} the copies have the same chunks */
const copyInodes = (inodes) => new Map([...inodes].map(([ino, n]) =>
  [ino, { ...n, entries: n.entries && new Map(n.entries), chunks: [...n.chunks] }]));

export class Disk {
  /** @type {Map<number, Inode>} */ #inodes = new Map();
  /** @type {Map<number, OpenFile>} */ #open = new Map();
  /** @type {Map<number, Mapping>} by address */ #mappings = new Map();
  /** @type {Map<Chunk, Uint8Array> | null} after save, the earlier contents of the changed chunks */ #undo = null;
  #last = 2; // of the numbers of inodes and descriptors
  #root = this.#create(true, 0o755);
  #chunks = 0;
  #memory;
  cwd = "/";
  writes = 0;

  /** @param {() => ArrayBuffer} memory returns the memory of the program */
  constructor(memory) { this.#memory = memory; }

  /** save returns a function that restores the current files and ownMemory. It works until commit. */
  save() {
    const inodes = copyInodes(this.#inodes), undo = this.#undo = new Map();
    /** @type {[Map<number, OpenFile>, Map<number, Mapping>, number, number]} */
    const rest = structuredClone([this.#open, this.#mappings, this.#last, this.#chunks]);
    return () => {
      for (const [chunk, content] of undo) {
        this.#bytes(chunk).set(content);
        free(content);
      }
      undo.clear();
      this.#inodes = copyInodes(inodes);
      [this.#open, this.#mappings, this.#last, this.#chunks] = structuredClone(rest);
    };
  }

  commit() { this.#undo = null; }

  /** @returns {[number, number][]} the whole chunks in all maps, in ascending order. Only the disk changes them. */
  ownMemory() {
    return [...this.#mappings].sort(([a], [b]) => a - b)
      .map(([at, { length }]) => [at, at + length - length % chunkBytes]);
  }

  /** @param {Chunk} chunk */
  #bytes(chunk) { return typeof chunk === "number" ? new Uint8Array(this.#memory(), chunk, chunkBytes) : chunk; }

  /** @param {Chunk} chunk whose bytes are returned, and may be changed */
  #change(chunk) {
    if (this.#undo && !this.#undo.has(chunk)) this.#undo.set(chunk, this.#bytes(chunk).slice());
    return this.#bytes(chunk);
  }

  /** @param {Chunk | undefined} chunk which its file no longer uses */
  #drop(chunk) { if (typeof chunk === "object" && !this.#undo) free(chunk); }

  /** @type {(isDirectory: boolean, mode: number) => number} */
  #create(isDirectory, mode) {
    if (this.#inodes.size >= mostInodes) fail("ENOSPC");
    this.#inodes.set(++this.#last, { entries: isDirectory ? new Map() : null, chunks: [], size: 0, mode, links: 1 });
    return this.#last;
  }

  /** @param {number} ino */
  #inode(ino) { return this.#inodes.get(ino) ?? fail("ENOENT"); }
  /** @param {number} ino */
  #entries(ino) { return this.#inode(ino).entries ?? fail("ENOTDIR"); }
  /** @param {number} fd */
  #file(fd) { return this.#open.get(fd) ?? fail("EBADF"); }

  /** @param {string} path */
  #names(path) {
    /** @type {string[]} */ const names = [];
    for (const name of (path.startsWith("/") ? path : `${this.cwd}/${path}`).split("/")) {
      if (name === "..") names.pop();
      else if (name && name !== ".") names.push(name);
    }
    return names;
  }

  /** @param {string[]} names */
  #walk(names) { return names.reduce((ino, name) => this.#entries(ino).get(name) ?? fail("ENOENT"), this.#root); }
  /** @param {string} path */
  #find(path) { return this.#walk(this.#names(path)); }

  /** @type {(path: string) => [Map<string, number>, string]} returns the entries of the parent directory, and the last name of the path */
  #place(path) {
    const names = this.#names(path), name = names.pop() ?? fail("EEXIST");
    return [this.#entries(this.#walk(names)), name];
  }

  /** @param {number} ino an inode that is removed if nothing refers to it */
  #release(ino) {
    if (this.#inodes.get(ino)?.links !== 0 || [...this.#open.values(), ...this.#mappings.values()].some((user) => user.ino === ino)) return;
    this.#resize(ino, 0);
    this.#inodes.delete(ino);
  }

  /** @type {(entries: Map<string, number>, name: string) => void} */
  #remove(entries, name) {
    const ino = entries.get(name) ?? fail("ENOENT");
    if (this.#inode(ino).entries?.size) fail("ENOTEMPTY");
    entries.delete(name);
    this.#inode(ino).links--;
    this.#release(ino);
  }

  /** @type {(inode: Inode, index: number) => Uint8Array} returns a chunk that may be changed */
  #writable(inode, index) {
    const chunk = inode.chunks[index];
    if (chunk) return this.#change(chunk);
    if (this.#chunks >= mostChunks) fail("ENOSPC");
    this.#chunks++;
    return inode.chunks[index] = new Uint8Array(chunkBytes);
  }

  /** @type {(inode: Inode, into: Uint8Array, position: number) => void} */
  #load(inode, into, position) {
    for (let done = 0; done < into.length;) {
      const start = (position + done) % chunkBytes, length = Math.min(chunkBytes - start, into.length - done);
      const chunk = inode.chunks[Math.floor((position + done) / chunkBytes)];
      if (chunk) into.set(this.#bytes(chunk).subarray(start, start + length), done);
      else into.fill(0, done, done + length);
      done += length;
    }
  }

  /** @type {(ino: number, from: number, to: number) => void} moves a range of a file into its map, or copies it */
  #mirror(ino, from, to) {
    const inode = this.#inode(ino);
    for (const [address, mapping] of this.#mappings) {
      const end = mapping.ino === ino ? Math.min(to, mapping.length) : 0;
      for (let start = from - from % chunkBytes; start < end; start += chunkBytes) {
        const chunk = inode.chunks[start / chunkBytes], place = address + start, room = mapping.length - start;
        if (chunk === place) continue;
        this.#load(inode, room < chunkBytes ? new Uint8Array(this.#memory(), place, room) : this.#change(place), start);
        if (!chunk || room < chunkBytes) continue;
        inode.chunks[start / chunkBytes] = place;
        this.#drop(chunk);
      }
    }
  }

  /** @type {(ino: number, size: number) => void} */
  #resize(ino, size) {
    const inode = this.#inode(ino), last = Math.floor(size / chunkBytes);
    const dropped = inode.chunks.splice(Math.ceil(size / chunkBytes)).filter(Boolean);
    dropped.forEach((chunk) => this.#drop(chunk));
    this.#chunks -= dropped.length;
    if (size < inode.size && inode.chunks[last]) this.#writable(inode, last).fill(0, size % chunkBytes);
    inode.size = size;
  }

  /** @param {number} ino */
  #stat(ino) {
    const { entries, mode, links, size } = this.#inode(ino);
    return {
      dev: 1, ino, mode: (entries ? 0o40000 : 0o100000) | mode, nlink: links, uid: 0, gid: 0, rdev: 0, size, blksize: 4096, blocks: Math.ceil(size / 512),
      atimeMs: 0, mtimeMs: 0, ctimeMs: 0, isDirectory: () => entries !== null,
    };
  }

  /** @type {(path: string, flags: number, mode: number) => number} */
  open(path, flags, mode) {
    if (flags & constants.O_CREAT) {
      const [entries, name] = this.#place(path);
      if (!entries.has(name)) entries.set(name, this.#create(false, mode));
      else if (flags & constants.O_EXCL) fail("EEXIST");
    }
    const ino = this.#find(path);
    if (flags & constants.O_DIRECTORY) this.#entries(ino);
    if (flags & (constants.O_WRONLY | constants.O_RDWR) && this.#inode(ino).entries) fail("EISDIR");
    if (flags & constants.O_TRUNC) this.#resize(ino, 0);
    this.#open.set(++this.#last, { ino, position: 0, appends: Boolean(flags & constants.O_APPEND), lock: "" });
    return this.#last;
  }

  /** @param {number} fd */
  close(fd) {
    const { ino } = this.#file(fd);
    this.#open.delete(fd);
    this.#release(ino);
  }

  /** @type {(fd: number, buffer: Uint8Array, offset: number, length: number, position: number | null) => number} */
  read(fd, buffer, offset, length, position) {
    const file = this.#file(fd), inode = this.#inode(file.ino), from = position ?? file.position;
    if (inode.entries) fail("EISDIR");
    const read = Math.max(0, Math.min(length, inode.size - from));
    this.#load(inode, buffer.subarray(offset, offset + read), from);
    if (position === null) file.position += read;
    return read;
  }

  /** @type {(fd: number, buffer: Uint8Array, offset: number, length: number, position: number | null) => number} */
  write(fd, buffer, offset, length, position) {
    const file = this.#file(fd), inode = this.#inode(file.ino), from = file.appends ? inode.size : position ?? file.position;
    this.writes++;
    const mirrored = inode.chunks.length * chunkBytes;
    for (let done = 0; done < length;) {
      const start = (from + done) % chunkBytes, part = Math.min(chunkBytes - start, length - done);
      this.#writable(inode, Math.floor((from + done) / chunkBytes)).set(buffer.subarray(offset + done, offset + done + part), start);
      done += part;
    }
    inode.size = Math.max(inode.size, from + length);
    if (position === null) file.position = from + length;
    this.#mirror(file.ino, from, from + length);
    this.#mirror(file.ino, mirrored, inode.chunks.length * chunkBytes);
    return length;
  }

  /** @type {(path: string, mode: number) => void} */
  mkdir(path, mode) {
    const [entries, name] = this.#place(path);
    if (entries.has(name)) fail("EEXIST");
    entries.set(name, this.#create(true, mode));
  }

  /** @type {(from: string, to: string) => void} */
  rename(from, to) {
    const ino = this.#find(from), [source, oldName] = this.#place(from), [target, name] = this.#place(to);
    if (target.get(name) === ino) return;
    if (target.has(name)) this.#remove(target, name);
    source.delete(oldName);
    target.set(name, ino);
  }

  /** @type {(from: string, to: string) => void} */
  link(from, to) {
    const ino = this.#find(from), [entries, name] = this.#place(to);
    if (entries.has(name)) fail("EEXIST");
    entries.set(name, ino);
    this.#inode(ino).links++;
  }

  /** @param {string} path */
  unlink(path) {
    if (this.#inode(this.#find(path)).entries) fail("EISDIR");
    this.#remove(...this.#place(path));
  }

  /** @param {string} path */
  rmdir(path) {
    this.#entries(this.#find(path));
    this.#remove(...this.#place(path));
  }

  /** @param {string} path */
  readdir(path) { return [...this.#entries(this.#find(path)).keys()]; }
  /** @param {string} path */
  stat(path) { return this.#stat(this.#find(path)); }
  /** @param {string} path */
  lstat(path) { return this.stat(path); }
  /** @param {number} fd */
  fstat(fd) { return this.#stat(this.#file(fd).ino); }
  /** @type {(path: string, size: number) => void} */
  truncate(path, size) { this.#resize(this.#find(path), size); }
  /** @type {(fd: number, size: number) => void} */
  ftruncate(fd, size) { this.#resize(this.#file(fd).ino, size); }
  /** @type {(path: string, mode: number) => void} */
  chmod(path, mode) { this.#inode(this.#find(path)).mode = mode; }
  /** @type {(fd: number, mode: number) => void} */
  fchmod(fd, mode) { this.#inode(this.#file(fd).ino).mode = mode; }
  /** @param {number} fd */
  fsync(fd) { this.#file(fd); }

  /** @type {(fd: number, how: "exclusive" | "shared" | "unlock") => boolean} returns false if another descriptor has a conflicting lock */
  flock(fd, how) {
    const file = this.#file(fd);
    const others = [...this.#open.values()].filter((other) => other !== file && other.ino === file.ino && other.lock);
    if (how !== "unlock" && others.some((other) => how === "exclusive" || other.lock === "exclusive")) return false;
    file.lock = how === "unlock" ? "" : how;
    return true;
  }

  /**
   * mmap keeps a buffer equal to a file, up to the last chunk that has been written. The rest of the buffer is undefined.
   * @type {(fd: number, address: number, length: number) => void}
   */
  mmap(fd, address, length) {
    const { ino } = this.#file(fd);
    this.#mappings.set(address, { ino, length });
    this.#mirror(ino, 0, this.#inode(ino).chunks.length * chunkBytes);
  }

  /** @param {number} address */
  munmap(address) {
    const { ino, length } = this.#mappings.get(address) ?? fail("EINVAL");
    this.#mappings.set(address, { ino: 0, length });
    this.#release(ino);
    this.#inodes.get(ino)?.chunks.forEach((chunk, i, chunks) => {
      if (chunk === address + i * chunkBytes) chunks[i] = this.#bytes(chunk).slice();
    });
  }

  /** @param {number} ino */
  isOpen(ino) { return [...this.#open.values()].some((file) => file.ino === ino); }

  freeBytes() { return (mostChunks - this.#chunks) * chunkBytes; }

  /** @type {(path: string) => Uint8Array} */
  readFile(path) {
    const inode = this.#inode(this.#find(path)), content = new Uint8Array(inode.size);
    this.#load(inode, content, 0);
    return content;
  }

  /** @type {(path: string, content: Uint8Array) => void} */
  writeFile(path, content) {
    const fd = this.open(path, constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC, 0o600);
    this.write(fd, content, 0, content.length, null);
    this.close(fd);
  }
}
