// The state of the picture without a recording: the answers of the members about their logs. It has no messages and no election timers.
import { absence, isLearner } from "../cluster.js";
import { emptyState } from "./state.js";

// reportedState combines the state of the cluster with the latest known log of each member. logs maps the ID of a member to
// { log, time, losses }: the response of inspect/log, the time at which it arrived, and the entries that the member has replaced.
export function reportedState(cluster, logs, now) {
  const state = emptyState();
  for (const m of cluster.members) {
    if (m.removed) continue;
    const known = logs.get(m.id);
    const unknown = !m.raft ? reason(m, cluster) : known ? "" : "reading the log…";
    state.members.set(m.number, { ...member(m, cluster), ...(known && logOf(known.log, state)), unknown, age: unknown && known ? now - known.time : 0 });
    for (const entry of known?.losses ?? []) state.losses.push({ member: m.number, entry, at: 0 });
  }
  return state;
}

function member(m, cluster) {
  const numberOf = (id) => cluster.members.find((other) => other.id === id)?.number || 0;
  return {
    number: m.number, name: m.name, running: Boolean(m.raft || m.role), cut: Boolean(m.cut),
    mayRun: !m.raft && !m.role && (!m.state || m.state === "serving"), // no process is known to have ended or paused
    role: isLearner(m, cluster.leader) ? "learner" : m.raft?.role || m.role || "follower",
    term: Number(m.raft?.term || 0), vote: numberOf(m.raft?.vote), leader: numberOf(m.raft?.leader),
    snapshot: { index: 0, term: 0 }, entries: [], synced: 0, committed: 0, applied: 0, saved: 0,
  };
}

// reason says why a member does not report its log.
function reason(m, cluster) {
  if (m.here) return absence(m);
  if (!m.role) return m.role === "" ? "not connected" : "unknown";
  const match = Number(cluster.leader?.raft.peers.find((p) => p.id === m.id)?.match || 0);
  return match ? `has the leader's entries up to ${match}` : "its log is not visible here";
}

// replacedEntries returns the entries of an earlier response of inspect/log that a later one has with another term.
export function replacedEntries(earlier, later) {
  const terms = new Map((later.entries || []).map((e) => [e.index, e.term]));
  return (earlier.entries || []).filter((e) => terms.has(e.index) && terms.get(e.index) !== e.term).map((e) => entryOf(e, emptyState()));
}

function logOf(log, state) {
  const entries = (log.entries || []).map((e) => entryOf(e, state));
  const before = (entries[0]?.index ?? Number(log.last_index || 0) + 1) - 1;
  return {
    entries, snapshot: { index: before, term: 0 }, synced: Number(log.last_index || 0),
    committed: Number(log.committed || 0), applied: Number(log.applied || 0), saved: Number(log.durable || 0),
  };
}

function entryOf({ index, term, kind, bytes, commands = [] }, state) {
  const revision = Math.max(0, ...commands.map((c) => Number(c.revision || 0)));
  if (revision) state.revisions.set(Number(index), revision);
  return {
    index: Number(index), term: Number(term || 0), kind, bytes: Number(bytes || 0), text: commands.slice(0, 10).map((c) => c.text).join("; "),
    kinds: commands.map((c) => c.kind),
    unclear: commands.some((c) => !c.known), // true if it is unknown whether a command has produced a revision
  };
}
