// The state of the cluster that all views need: its members, their progress in raft, and the leader.
import { call, processes } from "./api.js";
import { hex } from "./format.js";

// look requests the state of all members in parallel, and returns
//
//	{ members: [{ number, name, id, state, cut, removed, url, raft, role, error, seen }], leader, time }
//
// members is sorted by number. state is the state of the process, or "" if it is unknown. role is set for members whose state comes from
// another member; it is "" if that member has no connection to them, and undefined if it does not answer itself.
// leader is the member with the highest term that reports itself as the leader, or undefined if there is none.
export async function look(settings, before, signal) {
  const members = settings.control ? await fromProcesses(before, signal) : await fromMember(before, signal);
  const leaders = members.filter((m) => m.raft?.role === "leader").sort((a, b) => b.raft.term - a.raft.term);
  const known = leaders[0] || members.find((m) => m.raft);
  for (const m of members) {
    m.seen = m.raft ? Date.now() : before?.members.find((old) => old.number === m.number)?.seen; // the time of its last answer
    // A member that has not run since the page was opened has no ID yet, and is identified by its name. This is not possible while some
    // peer has no name.
    m.removed = Boolean(known && !m.raft && !known.raft.peers.some((p) => m.id ? p.id === m.id : !p.name || p.name === m.name));
  }
  return { members, leader: leaders[0], time: Date.now() };
}

async function fromProcesses(before, signal) {
  const { members } = await processes();
  const all = await Promise.all(members.map(async (p) => {
    const m = { number: p.number, name: p.name, state: p.state, cut: p.cut, url: p.client_url, peerURL: p.peer_url, dataDir: p.data_dir, here: true };
    if (p.state === "serving") await ask(m, signal);
    m.id = m.raft?.member.member_id || before?.members.find((old) => old.number === m.number)?.id;
    return m;
  }));
  // These members of the cluster have no process on this machine. They were added, but not started.
  const lead = all.find((m) => m.raft?.role === "leader");
  const foreign = (lead?.raft.peers || []).filter((p) => !all.some((m) => m.id === p.id || m.name === p.name));
  return [...all, ...foreign.map((p, i) => stranger(p, 100 + i, lead))];
}

// A member that serves the page can only report its own state. The state of the others is how this member sees them.
async function fromMember(before, signal) {
  const me = { number: 0, state: "", here: true, url: location.origin };
  await ask(me, signal);
  if (!me.raft) {
    const old = before?.members.find((m) => m.here);
    const others = before?.members.filter((m) => !m.here).map((m) => ({ ...m, role: undefined })) ?? [];
    return [{ ...me, name: old?.name || "this member", id: old?.id }, ...others];
  }
  me.name = me.raft.member.name;
  me.id = me.raft.member.member_id;
  return [me, ...(me.raft.peers || []).filter((p) => p.id !== me.id).map((p, i) => stranger(p, 100 + i, me))];
}

/**
 * unanswered returns what remains of the last result of look after the next one has failed: the names of the members.
 * @type {(cluster: { members: { here: boolean }[] }, error: Error) => object}
 */
export function unanswered(cluster, error) {
  const members = cluster.members.map((m) => ({ ...m, raft: undefined, role: undefined, state: "", error }));
  return { members, leader: undefined, time: Date.now() };
}

// stranger returns a member as another member sees it.
function stranger(p, number, seenBy) {
  const role = !p.connected ? "" : p.id === seenBy.raft.leader ? "leader" : p.learner ? "learner" : "follower";
  return { number, name: p.name || hex(p.id), id: p.id, state: "", url: p.client_urls?.[0], here: false, learner: p.learner, role };
}

async function ask(m, signal) {
  try {
    m.raft = await call(m.number, "inspect/raft", {}, { timeout: 2000, signal });
    m.raft.peers ||= [];
  } catch (error) {
    m.error = error;
  }
}

/**
 * isRunning returns whether a member has answered, or runs and may only be late.
 * @param {{raft?: object, error?: object}} m
 */
export const isRunning = (m) => Boolean(m.raft || m.error);
/**
 * absence says why a member has no state of raft.
 * @type {(m: { state?: string, error?: { unreachable?: boolean } }) => string}
 */
export function absence({ state, error }) {
  if (state && state !== "serving") return state;
  return error && !error.unreachable ? "unknown" : "no answer";
}
export const revisionOf = (m) => Number(m?.raft?.revisions?.current || 0);
export const compactedOf = (m) => Math.max(0, Number(m?.raft?.revisions?.compacted || 0));
// isSilent returns whether a member does not run or does not answer.
export const isSilent = (m) => !m?.raft && Boolean(m?.error ? m.error.unreachable : m?.state && m.state !== "serving");
export const isLearner = (m, leader) => m.raft ? m.raft.role === "learner" : Boolean(m.learner ?? leader?.raft.peers.find((p) => p.id === m.id)?.learner);
