// A worker that downloads and compiles the WebAssembly program. It reports its progress as numbers from 0 to 1, and then the module or an error.
import { free } from "./memory.js";
import { unpack } from "./unpack.js";

/**
 * @param {string} build identifies the program, so that a cache cannot return an older one
 * @param {import("./unpack.js").Layout} layout
 */
async function load(build, layout) {
  const response = await fetch(`program.gz?${build}`);
  if (!response.ok || !response.body) throw new Error(`program.gz cannot be loaded: status ${response.status}`);
  // Some web servers announce the compression of a .gz file. The browser has then already decompressed it.
  const [probe, body] = response.body.tee(), first = probe.getReader();
  const isCompressed = (await first.read()).value?.[0] === 0x1f;
  first.cancel();
  const reader = (isCompressed ? body.pipeThrough(new DecompressionStream("gzip")) : body).getReader();
  const packed = new Uint8Array(layout.packed);
  for (let loaded = 0, shown = 0; loaded < packed.length;) {
    const { value } = await reader.read();
    if (!value) throw new Error("program.gz is incomplete");
    packed.set(value, loaded);
    loaded += value.length;
    if (loaded / packed.length > shown + 0.02) postMessage(shown = loaded / packed.length);
  }
  const program = unpack(packed, layout);
  free(packed);
  return WebAssembly.compile(program).finally(() => free(program));
}

onmessage = ({ data }) => load(data.build, data.layout).then((module) => postMessage(module), (error) => postMessage(error));
