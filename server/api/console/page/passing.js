// The wait for a command in virtual time. While a command such as `advance 18h` runs, `upkeep local` forwards no
// request. It says so in its response, and the page sends the request again afterwards.
// @ts-check
import { useEffect, useState } from "./ui.js";

/** @type {Promise<void> | undefined} all requests share one wait, because a browser opens only a few connections */
let wait;
let isLong = false;
let waited = 0; // ms
/** @type {Set<(state: object) => void>} */ const views = new Set();

/** @type {(response: Response) => boolean} reports whether a request must be sent again */
export const isDeferred = (response) => response.headers.has("Upkeep-Console-Busy");

/** @type {(probe: () => Promise<Response>) => Promise<void>} repeats a request until it is no longer deferred */
export const awaitCommand = (probe) => wait ??= (async () => {
  const begun = performance.now();
  try {
    while (isDeferred(await probe())) announce(true);
  } finally {
    wait = undefined;
    waited += performance.now() - begun;
    announce(false);
  }
})();

/** @type {(value: boolean) => void} */
function announce(value) {
  isLong = value;
  views.forEach((redraw) => redraw({}));
}

/** isWaiting reports whether requests are waiting for a command. */
export const isWaiting = () => Boolean(wait);

/** waitedTime returns the total length of all waits that have ended, in ms. */
export const waitedTime = () => waited;

/** usePassing reports whether the wait is long enough to tell the user. */
export function usePassing() {
  const [, redraw] = useState({});
  useEffect(() => {
    views.add(redraw);
    return () => views.delete(redraw);
  }, []);
  return isLong;
}
