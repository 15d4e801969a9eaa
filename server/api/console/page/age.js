// How old the displayed state of a member is.
import { html } from "./ui.js";
import { useApp } from "./app.js";
import { count, clock, span } from "./format.js";
import { isSilent, revisionOf } from "./cluster.js";

const settled = 2000; // an election takes less, and needs no warning

// Stale warns that the selected member does not answer or has no leader. The rest of the view then shows an old state.
export function Stale() {
  const { cluster, member, choose } = useApp();
  const raft = member?.raft, lead = cluster.leader !== member && cluster.leader;
  // A member measures the time without a leader by its own clock.
  const age = raft ? (Number(raft.leaderless_since) ? (Number(raft.member.time) - Number(raft.leaderless_since)) / 1e6 : 0) : isSilent(member) && member.seen ? cluster.time - member.seen : 0;
  if (age < settled) return null;
  const since = clock((cluster.time - age) * 1e6);
  return html`<div class="stale" role="alert"><p>${raft ? html`<strong>This view is ${span(age)} old.</strong> ${member.name} has had no leader since ${since}, so it receives no changes.`
      : html`<strong>${member.name} has not answered for ${span(age)}.</strong> This view can only show its state of ${since}.`}
    ${" "}${raft && lead && revisionOf(lead) > revisionOf(member) ? `It is at revision ${count(revisionOf(member))}, and the leader, ${lead.name}, is at ${count(revisionOf(lead))}.` : ""}</p>
    ${lead && html`<button onClick=${() => choose(lead.number)}>Show ${lead.name}</button>`}</div>`;
}

// ago formats a time in the past, in milliseconds since the epoch.
export const ago = (time) => Date.now() - time < 1500 ? "now" : `${span(Date.now() - time)} ago`;
