// The worker in which the cluster runs, so that the page never waits for it. cluster.js is the other side.
import { Session } from "./session.js";

/**
 * @typedef {{ start: import("./session.js").Start }
 *   | { id: number, step: import("./link.js").Step } | { id: number, view: import("./machine.js").Call }} Order
 * @typedef {{ part: import("./machine.js").Part } | { file: { name: string, content: Uint8Array } }
 *   | { written: true } | { done: true } | { failure: string }} Report
 */

/** @type {(report: Report) => void} */
const report = (message) => postMessage(message);

/** @type {Session} */ let session;
let previous = Promise.resolve(), failed = false;

/** @param {Order} order */
async function execute(order) {
  if ("start" in order) {
    session = new Session(order.start.module, (part) => report({ part }));
    await session.start(order.start);
  } else if ("step" in order) {
    if (session.take(order.id, order.step)) report({ written: true });
    for (const file of session.newFiles()) report({ file });
  } else {
    session.view(order.id, order.view);
  }
  report({ done: true });
}

onmessage = ({ data }) => {
  previous = previous.then(() => failed ? undefined : execute(data)).catch((error) => {
    failed = true;
    report({ failure: String(error?.message ?? error) });
  });
};
