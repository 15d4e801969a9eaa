// The function fetch for the console, which runs in a frame. Requests that only read go to a copy of the cluster.
// All others are steps.

const reading =
  /^members\/\d+\/v3\/(inspect\/|(kv\/range|auth\/\w+\/get|maintenance\/status|upkeep\/(status|plan|history|limits))$)/;

/** @type {(cluster: import("./cluster.js").Cluster) => (path: string, options?: RequestInit) => Promise<Response>} */
export const fetchFrom = (cluster) => async (path, { method = "GET", body, headers, signal } = {}) => {
  if (path === "source.json" || path === "saved.html") return fetch("console/" + path);
  const header = (/** @type {string} */ name) => new Headers(headers).get(name) ?? "";
  const call = { path, body: String(body ?? ""), user: header("Authorization"), stream: header("Upkeep-Console-Stream") };
  return new Promise((resolve, reject) => {
    /** @type {ReadableStreamDefaultController<Uint8Array> | undefined} undefined once the body has ended */ let writer;
    const stream = new ReadableStream({ start(controller) { writer = controller; }, cancel() { writer = undefined; } });
    /** @type {import("./cluster.js").Receiver} */
    const receive = ({ status, chunk, ended }) => {
      if (status) resolve(new Response(stream, { status }));
      if (chunk) writer?.enqueue(chunk);
      if (ended) writer?.close();
      if (ended) writer = undefined;
    };
    if (method === "GET" || reading.test(path)) {
      // The console's time limit is ignored: a view is late only because the worker is busy, and no member is at fault.
      cluster.view({ method, ...call }, receive);
      return;
    }
    const position = cluster.take({ call }, receive);
    signal?.addEventListener("abort", () => {
      cluster.interrupt(position);
      writer?.error(signal.reason);
      writer = undefined;
      reject(signal.reason);
    });
  });
};
