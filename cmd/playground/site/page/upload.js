// The snapshot that a user opens. It is checked first, so that a wrong file does not end the current cluster.
import { Cluster } from "./cluster.js";
import { loadProgram } from "./files.js";

const mostBytes = 32 << 20;
const magic = 0xed0cdaed, magicOffset = 16; // in the first page of a database

/** @param {Uint8Array} content */
const isDatabase = (content) =>
  content.length >= magicOffset + 4 && new DataView(content.buffer).getUint32(magicOffset, true) === magic;

/** @type {(module: WebAssembly.Module, snapshot: Uint8Array) => Promise<void>} restores it in a worker of its own */
const check = (module, snapshot) => new Promise((resolve, reject) => {
  const ignore = () => undefined, failure = (/** @type {string} */ reason) => reject(new Error(reason));
  const trial = new Cluster({ step: ignore, end: ignore, file: ignore, change: ignore, failure });
  trial.start({ module, seed: 0, lesson: "", snapshot, onlyChecks: true }).then(() => {
    trial.close();
    resolve();
  });
});

/** @type {(file: File, progress: HTMLProgressElement) => Promise<Uint8Array>} throws an error for the user */
export async function readSnapshot(file, progress) {
  if (file.size > mostBytes) {
    throw new Error(`${file.name} is too large. The playground takes snapshots of at most ${mostBytes >> 20} MiB.`);
  }
  const content = new Uint8Array(await file.arrayBuffer());
  if (!isDatabase(content)) {
    throw new Error(`${file.name} is not a snapshot. Open an uncompressed file from “etcdctl snapshot save”.`);
  }
  try {
    await check((await loadProgram(progress)).module, content);
  } catch (cause) {
    throw new Error(`${file.name} cannot be opened: ${/** @type {Error} */ (cause).message}`, { cause });
  }
  return content;
}
