// Polling, while the page is visible.
import { useState, useEffect, useRef, useCallback } from "./ui.js";
import { isFramed } from "./framed.js";

// usePoll calls ask(signal) immediately, whenever deps change, and `every` milliseconds after each answer, while the page is visible. After
// a slow answer it waits longer: at least `rest` times the duration of the call. ask may return undefined to keep the previous value.
//
// value is the last answer for the current deps. again calls ask immediately.
export function usePoll(ask, deps, every = 1000, rest = 4) {
  const [state, setState] = useState({ value: undefined, error: null, deps: null });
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
      const begun = performance.now();
      try {
        const value = await latest.current(ended.signal);
        if (!ended.signal.aborted && value !== undefined) setState({ value, error: null, deps: identity });
      } catch (error) {
        if (!ended.signal.aborted) setState((old) => ({ value: old.deps === identity ? old.value : undefined, error, deps: identity }));
      }
      busy = false;
      const took = performance.now() - begun;
      const repeats = !ended.signal.aborted && (once || !isFramed); // the playground says when to ask
      if (repeats) timer = setTimeout(next, once ? 0 : Math.max(every, rest * took));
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
  const fresh = state.deps === identity;
  return { value: state.value, error: fresh ? state.error : null, fresh, again };
}
