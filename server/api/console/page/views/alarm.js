// The notice of an alarm, for the views in which the user writes keys.
// @ts-check
import { html } from "../ui.js";
import { useApp } from "../app.js";
import { usePoll } from "../poll.js";
import { problemOf } from "./space.js";

/**
 * useProblem returns why all members refuse writes, or "". Only root may read the status. Other users learn of an alarm
 * when a put is refused.
 * @type {() => string}
 */
export function useProblem() {
  const { member, call } = useApp();
  const { value } = usePoll((/** @type {AbortSignal} */ signal) =>
    member?.raft ? call("upkeep/status", {}, { signal, timeout: 8000 }).catch(() => null) : null, [], 2000);
  return value ? problemOf(value) : "";
}

/** @param {{ problem: string }} props */
export function Alarm({ problem }) {
  const { go } = useApp();
  return problem && html`<div class="stale" role="alert"><p class="alarm">▲ ${problem}</p>
    <button onClick=${() => go("maintenance")}>Show how to recover</button></div>`;
}
