// The effect of full members on the cluster, and how to make the cluster accept writes again.
import { html } from "../ui.js";
import { useApp } from "../app.js";
import { hex, list, percent, size } from "../format.js";
import { compactedOf, revisionOf } from "../cluster.js";
import { Marked } from "../parts.js";

const enough = 0.9; // the alarm can be disarmed once every member is below this share of its quota

export const nameOf = (m) => m.name || hex(m.member);
export const sorted = (status) => [...(status?.members || [])].sort((a, b) => nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }));
export const shareOf = (m) => Number(m.quota) > 0 ? Number(m.file || 0) / Number(m.quota) : 0;
// fullness returns "full", "nearly full", the name of a raised alarm, or "".
export const fullness = (m) => m.full_disk || shareOf(m) >= (m.no_space ? enough : 1) ? "full" : shareOf(m) >= enough ? "nearly full" : m.no_space ? "NOSPACE" : "";
export const tooFull = (members) => members.filter((m) => shareOf(m) >= enough);

/** @typedef {{data?: string, history?: string, unused?: string, free?: string, packed?: string}} Account */

/**
 * packedOf returns the size of a member's file after a defragmentation.
 * @param {{account?: Account, in_use?: string}} m
 */
const packedOf = (m) => Number(m.account?.packed ?? m.in_use ?? 0);

/**
 * partsOf returns the parts of a file for a Bar. Members of etcd have no account, so only two parts are known.
 * @param {Account | undefined} account
 * @param {number} bytes
 * @param {number} used
 */
export function partsOf(account, bytes, used) {
  const parts = account
    ? [["used", "of data", account.data], ["history", "of history", account.history],
      ["unused", "unused inside pages", account.unused], ["free", "in free pages", account.free]]
    : [["used", "in use", used], ["free", "free", bytes - used]];
  return parts.map(([kind, name, n = 0]) => ({ kind, value: Number(n), title: `${size(Number(n))} ${name}` }));
}

// raised returns the names of the members for which an alarm is raised.
const raised = (status, type) => (status.alarms || []).filter((a) => a.type === type).map((a) => nameOf(status.members.find((m) => m.member === a.member) || { member: a.member })).sort();

// isOpen reports whether a requested run of maintenance has not ended.
export const isOpen = (run) => (run.state || "OPEN") === "OPEN";

// problemOf returns why all members refuse writes, or "" if they accept them.
export function problemOf(status) {
  const full = raised(status, "NOSPACE"), corrupt = raised(status, "CORRUPT");
  if (corrupt.length) return `The data of ${list(corrupt)} may be damaged, so all members refuse writes.`;
  if (full.length && !status.members.some((m) => shareOf(m) >= enough || m.full_disk)) return "The alarm is still raised, so all members refuse writes.";
  return full.length ? `${list(full)} ${full.length > 1 ? "are" : "is"} full, so all members refuse writes.` : "";
}

// Problem states why writes are refused, and recovers from a full member.
export function Problem({ status, again }) {
  const { ctl, call, perform, cluster } = useApp();
  const text = problemOf(status), members = sorted(status);
  if (!text) return null;
  const running = (status.runs || []).some((r) => r.kind === "RECOVER" && isOpen(r));
  const failed = (status.runs || []).findLast((r) => r.kind === "RECOVER");
  // Without a compaction, the pages in use would fill the file again.
  const revision = Math.max(...cluster.members.map(revisionOf)), compacted = Math.max(...cluster.members.map(compactedOf));
  const compacts = revision > compacted && members.some((m) => packedOf(m) >= enough * Number(m.quota || Infinity));
  const recover = async () => {
    await perform({ line: `${compacts ? `${ctl} compact ${revision} && ` : ""}${ctl} maintenance run recover`, run: async () => {
      if (compacts) await call("kv/compaction", { revision: String(revision), physical: true }, { timeout: 60000 });
      return `run ${(await call("upkeep/run", { kind: "RECOVER" })).run}`;
    } });
    again();
  };
  return html`<div class="problem" role="alert"><h2>▲ ${text}</h2>
    ${raised(status, "CORRUPT").length ? html`<p><${Marked} text=${status.way_out} /></p>` : html`
      <p>${running ? "The cluster is recovering." : `Recover ${compacts ? `deletes the history before revision ${revision}, ` : ""}defragments the full members one after the other, and clears the alarm.`}</p>
      ${!running && failed?.state === "FAILED" && html`
        <p>The last attempt failed: <${Marked} text=${failed.message.split("\n")[0]} /></p>`}
      <p class="actions"><button class="main" disabled=${running} onClick=${recover}>${running ? "Recovering…" : "Recover"}</button></p>
      ${!status.open && status.way_out?.split("\n").map((line) => html`
        <p class="muted"><${Marked} text=${line} /></p>`)}`}</div>`;
}

// Fill shows how full each member is. One that does not answer has no file size.
export const Fill = ({ members }) => members.map((m, i) => html`${i ? ", " : ""}<span class="figures">${nameOf(m)}${" "}
  <b>${Number(m.file) ? percent(shareOf(m), 1) : "unknown"}</b></span>`);
