// Polling, while the page is visible.
import { useEffect, useRef, useCallback } from "./ui.js";
import { useAnswer } from "./answer.js";
import { isFramed } from "./framed.js";
import { waitedTime } from "./passing.js";

const longestRestAfterFailure = 3000; // a call that has timed out must not delay the next one for a minute

// usePoll calls ask(signal) immediately, whenever deps change, and `every` milliseconds after each answer, while the page is visible. After
// a slow answer it waits longer: at least `rest` times the duration of the call. ask may return undefined to keep the previous value.
//
// deps is the question, as for useAnswer: value and error are undefined and null until it has an answer. A failure
// keeps the previous value. again calls ask immediately.
export function usePoll(ask, deps, every = 1000, rest = 4) {
  const [state, setState] = useAnswer(deps);
  const latest = useRef(ask);
  latest.current = ask;
  const wake = useRef(() => {});
  const identity = JSON.stringify(deps);
  useEffect(() => {
    const ended = new AbortController();
    let timer = 0, busy = false, once = false;
    const next = async () => {
      clearTimeout(timer);
      if (busy) { once = true; return; }
      if (document.hidden || ended.signal.aborted) return;
      busy = true;
      const begun = performance.now() - waitedTime();
      let longestRest = Infinity;
      try {
        const value = await latest.current(ended.signal);
        if (!ended.signal.aborted && value !== undefined) setState({ value });
      } catch (error) {
        if (!ended.signal.aborted) setState((old) => ({ value: old?.value, error }));
        longestRest = longestRestAfterFailure;
      }
      busy = false;
      const took = performance.now() - waitedTime() - begun;
      const repeats = !ended.signal.aborted && (once || !isFramed); // the playground says when to ask
      if (repeats) timer = setTimeout(next, once ? 0 : Math.max(every, Math.min(rest * took, longestRest)));
      once = false;
    };
    wake.current = next;
    document.addEventListener("visibilitychange", next);
    next();
    return () => {
      ended.abort();
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", next);
    };
  }, [identity, every]);
  const again = useCallback(() => wake.current(), []);
  return { value: state?.value, error: state?.error ?? null, again };
}
