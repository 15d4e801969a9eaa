// An alarm, with the advice of the server and a button that follows it. The page decides nothing here: it shows the
// steps that the status lists, and takes exactly these.
// @ts-check
import { html, useState } from "../ui.js";
import { Action } from "../action.js";
import { useApp } from "../app.js";
import { call } from "../api.js";
import { Marked } from "../parts.js";
import { usePoll } from "../poll.js";
import { defragmentEach, reachesAll, runToEnd } from "./defragment.js";
import { isOpen, problemOf } from "./space.js";

/**
 * @typedef {{ action?: string, text: string, revision?: string, policy?: object }} Step a RemedyStep
 * @typedef {{ kind: string, member?: string, reason?: string, blocked?: string }} PlanStep
 * @typedef {{ type: string, member?: string }} Alarm
 * @typedef {{ way_out?: string, remedy?: Step[], alarms?: Alarm[],
 *   runs?: { kind: string, state?: string, message?: string }[] }} Status
 * @typedef {import("./defragment.js").Member} Member
 */

/** @type {(member: number, revision: string | number | undefined) => Promise<string>} */
export async function compact(member, revision) {
  await call(member, "kv/compaction", { revision: String(revision), physical: true }, { timeout: Infinity });
  return "deleted the older history; the files keep their size";
}

/** @type {(member: number, alarms?: Alarm[]) => Promise<string>} disarms NOSPACE, and never CORRUPT */
export async function disarm(member, alarms = []) {
  for (const alarm of alarms.filter(({ type }) => type === "NOSPACE")) {
    await call(member, "maintenance/alarm", { action: "DEACTIVATE", memberID: alarm.member, alarm: alarm.type });
  }
  return "disarmed NOSPACE";
}

/**
 * actionsOf returns the actions that this page can take, by their names in a Step.
 * @type {(member: number, members: Member[], status: Status)
 *   => Record<string, ((step: Step) => Promise<string>) | undefined>}
 */
const actionsOf = (member, members, status) => ({
  RESUME: () => call(member, "upkeep/resume").then(() => "resumed maintenance"),
  COMPACT: ({ revision }) => compact(member, revision),
  async SET_POLICY({ policy }) {
    const { set } = await call(member, "upkeep/policy/get");
    await call(member, "upkeep/policy/set", { policy: { ...set, ...policy } });
    return "changed the policy";
  },
  DEFRAGMENT: reachesAll(members) ? () => defragmentEach(members) : undefined,
  DISARM: () => disarm(member, status.alarms),
  RECOVER: () => runToEnd(member, "RECOVER").then(() => "recovered"),
});

/** @type {(status?: Status) => PlanStep[]} returns the tasks of a recovery that is requested now, during an alarm */
export function useRecoveryPlan(status) {
  const app = useApp(), isAlarm = Boolean(status?.alarms?.length);
  const { value, error } = usePoll(
    (/** @type {AbortSignal} */ signal) => isAlarm ? app.call("upkeep/plan", { kind: "RECOVER" }, { signal }) : {},
    [isAlarm, status?.way_out]);
  return (!error && value?.steps) || [];
}

/** @param {{ status: Status }} props */
export const Advice = ({ status }) => (status.way_out ?? "").split("\n").map((line) => html`
  <p class="advice"><${Marked} text=${line} /></p>`);

/**
 * Problem states why writes are refused, and how to recover.
 * @param {{ status: Status, again: () => void, title: (task: PlanStep) => string }} props
 */
export function Problem({ status, again, title }) {
  const { ctl, member, perform, cluster } = useApp();
  const [isBusy, setBusy] = useState(false);
  const plan = useRecoveryPlan(status), text = problemOf(status);
  if (!text) return null;
  const steps = status.remedy ?? [], last = status.runs?.findLast((r) => r.kind === "RECOVER");
  const present = cluster.members.filter((/** @type {{ removed?: boolean }} */ m) => !m.removed);
  const actions = actionsOf(member.number, present, status);
  const isPossible = steps.length > 0 && steps.every((step) => actions[step.action ?? ""]);
  const lineOf = (/** @type {Step} */ step) => step.text.slice(1, -1).replace("upkeepctl", () => ctl);
  const recover = async () => {
    setBusy(true);
    for (const step of steps) {
      if (!await perform({ line: lineOf(step), run: () => actions[step.action ?? ""]?.(step) })) break;
    }
    setBusy(false);
    again();
  };
  // The plan is that for the present state, so it does not apply to a run that follows other steps.
  const tasks = steps[0]?.action === "RECOVER" ? plan : [];
  const offer = html`<${Advice} status=${status} />
    ${last?.state === "FAILED" && html`
      <p>The last attempt failed: <${Marked} text=${last.message?.split("\n")[0]} /></p>`}
    ${isPossible && html`<h3>Recover takes these steps:</h3>
      <ol class="remedy">${steps.map((step) => html`<li><code>${lineOf(step)}</code></li>`)}</ol>
      ${tasks.length > 0 && html`<table><tbody>${tasks.map((task) => html`
        <tr><th>${title(task)}</th><td><${Marked} text=${task.reason} /></td></tr>`)}</tbody></table>`}
      <p class="muted">A recovery plans again after each task, and defragments the members that are still full.</p>
      <p class="actions"><${Action} class="main" act=${recover}>Recover</${Action}></p>`}`;
  return html`<div class="problem" role="alert"><h2>▲ ${text}</h2>
    ${isBusy || (last && isOpen(last)) ? html`<p>The cluster is recovering.</p>` : offer}</div>`;
}
