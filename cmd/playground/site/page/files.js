// The files that the page loads: its data, and the WebAssembly program.

/** @type {(path: string) => Promise<any>} throws an error that names the file */
export async function loadJSON(path) {
  try {
    const response = await fetch(path, { cache: "no-cache" });
    if (!response.ok) throw new Error(`status ${response.status}`);
    return await response.json();
  } catch (cause) {
    throw new Error(`${path} cannot be loaded: ${/** @type {Error} */ (cause).message}`, { cause });
  }
}

/** @typedef {{ build: string, module: WebAssembly.Module }} Program */

/** @type {Promise<Program> | undefined} */ let program;

/** @type {(progress: HTMLProgressElement) => Promise<Program>} loads the program once, or again after a failure */
export function loadProgram(progress) {
  program ??= loadJSON("contents.json").then((contents) => new Promise((resolve, reject) => {
    const loader = new Worker("loader.js", { type: "module" });
    loader.postMessage(contents);
    loader.onerror = () => reject(new Error("loader.js cannot be loaded"));
    loader.onmessage = ({ data }) => {
      if (typeof data === "number") {
        progress.value = data;
        return;
      }
      loader.terminate();
      if (data instanceof Error) reject(data);
      else resolve({ build: contents.build, module: data });
    };
  }));
  program.catch(() => { program = undefined; });
  return program;
}
