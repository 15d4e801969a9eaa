// The space in the files of the members, and the alarms, as the status reports them.
import { html } from "../ui.js";
import { hex, list, percent, size } from "../format.js";

export const nameOf = (m) => m.name || hex(m.member);
export const sorted = (status) => [...(status?.members || [])].sort((a, b) => nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }));
const shareOf = (m) => Number(m.quota) > 0 ? Number(m.file || 0) / Number(m.quota) : 0;

/** @typedef {{data?: string, history?: string, unused?: string, free?: string, packed?: string}} Account */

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
  return full.length ? `The NOSPACE alarm is raised for ${list(full)}, so all members refuse writes.` : "";
}

// Fill shows how full each member is. One that does not answer has no file size.
export const Fill = ({ members }) => members.map((m, i) => html`${i ? ", " : ""}<span class="figures">${nameOf(m)}${" "}
  <b>${Number(m.file) ? percent(shareOf(m), 1) : "unknown"}</b></span>`);
