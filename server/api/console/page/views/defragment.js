// Defragmentations, and runs of maintenance that the page waits for.
// @ts-check
import { call } from "../api.js";
import { isLearner } from "../cluster.js";
import { span } from "../format.js";
import { isOpen } from "./space.js";

/**
 * @typedef {{ number: number, here: boolean, raft?: object }} Member
 * @typedef {{ line: string, same?: boolean, run: () => Promise<string> }} Action see perform in main.js
 */

const done = "defragmented all members";

/**
 * defragmentation returns the action that defragments all members. If the page reaches them all, it calls one after the
 * other. Otherwise, it asks the cluster for a run, which pauses after each member.
 * @type {(ctl: string, members: Member[], selected: number) => Action} selected is the number of the member to ask
 */
export function defragmentation(ctl, members, selected) {
  if (!reachesAll(members)) {
    const run = () => runToEnd(selected, "DEFRAG").then(() => done);
    return { line: `${ctl} maintenance run defrag --cluster`, run };
  }
  return { line: `${ctl} defrag --cluster`, same: true, run: () => defragmentEach(members) };
}

/** @type {(members: Member[]) => boolean} reports whether the page can call each member to defragment it */
export const reachesAll = (members) => members.every((m) => m.here && m.raft && !isLearner(m));

/** @type {(members: Member[]) => Promise<string>} */
export async function defragmentEach(members) {
  for (const { number } of members) await call(number, "maintenance/defragment", {}, { timeout: Infinity });
  return done;
}

/** @type {(member: number, kind: string) => Promise<void>} requests a run, and fails if the run does */
export async function runToEnd(member, kind) {
  const { run } = await call(member, "upkeep/run", { kind });
  for (;;) {
    /** @type {{ runs?: { id: string, state?: string, message?: string }[] }} */
    const { runs = [] } = await call(member, "upkeep/status");
    const it = runs.find((r) => r.id === run);
    if (it?.state === "FAILED" || it?.state === "CANCELLED") throw new Error(it.message?.split("\n")[0]);
    if (!it || it.state) return;
    await new Promise((later) => setTimeout(later, 500));
  }
}

/**
 * @typedef {{ kind?: string, member?: string, reason?: string, state?: string }} Step a task or a run
 * @typedef {{ open?: Step, waiting?: Step[], runs?: Step[], members?: { member: string, name?: string }[],
 *   policy?: { settle?: string } }} Status
 */

/** @type {(status?: Status) => string} says which member is being defragmented, or why a run waits, or returns "" */
export function progressText({ open, waiting = [], runs = [], members = [], policy } = {}) {
  const name = (/** @type {Step} */ step) => members.find((m) => m.member === step.member)?.name ?? "A member";
  if (open?.kind === "DEFRAG") return `${name(open)} is being defragmented.`;
  if (!runs.some((run) => run.kind === "DEFRAG" && isOpen(run))) return "";
  const next = waiting.find(({ kind }) => kind === "DEFRAG");
  return next ? `${name(next)} has to wait: ${next.reason}.`
    : `The cluster pauses for ${span(Number(policy?.settle ?? 0) / 1e6)} before the next member.`;
}
