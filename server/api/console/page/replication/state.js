// The state of the picture: the log and the role of each member at one moment of a recording. The recording is a list of events, which
// recording.js keeps. Nothing in this file draws or asks a server.

const keptEntries = 2000; // at least, per member
const keptLosses = 50;
const keptRequests = 20;

export const emptyState = () => ({
  time: 0,
  members: new Map(), // by number
  messages: new Map(), // under way, by number: the events that sent them
  revisions: new Map(), // by the index of the entry that produced them
  losses: [], // entries that another leader's entries have replaced: { member, entry, by, at }
  requests: new Map(), // of clients, by ID: { member, text, status }, where status is "sent", "open", "answered" or "unanswered"
});

const newMember = (number, name) => ({
  number, name,
  running: false, cut: false,
  role: "follower", term: 0, vote: 0, leader: 0,
  heard: 0, // when its election timer started again
  snapshot: { index: 0, term: 0 }, // the log begins after this entry
  entries: [], // without gaps
  synced: 0, committed: 0, applied: 0, saved: 0,
});

// copyState returns a copy that apply can change. Entries and events never change, so both states share them.
export function copyState(state) {
  const members = new Map([...state.members].map(([number, m]) => [number, { ...m, entries: [...m.entries] }]));
  return { ...state, members, messages: new Map(state.messages), revisions: new Map(state.revisions), losses: [...state.losses], requests: new Map(state.requests) };
}

// describe returns the events that lead to a state from an empty one, apart from messages, losses and requests.
export function describe(state) {
  return [...state.members.values()].flatMap((m) => [
    { kind: m.running ? "start" : "end", member: m.number },
    { kind: "log", member: m.number, snapshot: m.snapshot, entries: m.entries },
    { kind: "role", member: m.number, role: m.role, term: m.term, vote: m.vote, leader: m.leader },
    { kind: "sync", member: m.number, index: m.synced },
    { kind: "commit", member: m.number, index: m.committed },
    { kind: "apply", member: m.number, index: m.applied, revisions: Object.fromEntries(state.revisions) },
    { kind: "save", member: m.number, index: m.saved },
    ...(m.cut ? [{ kind: "cut", member: m.number }] : []),
  ]);
}

export const lastIndex = (m) => m.entries.at(-1)?.index ?? m.snapshot.index;
export const entryAt = (m, index) => m.entries[index - (m.entries[0]?.index ?? 0)];
export const isHeartbeat = (message) => message.type.startsWith("heartbeat");

// apply changes a state by one event of the recording.
export function apply(state, event) {
  state.time = event.at;
  const member = event.member && memberOf(state, event.member);
  changes[event.kind]?.(member, event, state);
}

function memberOf(state, number) {
  if (!state.members.has(number)) state.members.set(number, newMember(number, `m${number}`));
  return state.members.get(number);
}

const changes = {
  start: (m, event) => Object.assign(m, newMember(m.number, m.name), { running: true, cut: m.cut, heard: event.at }),
  end: (m) => { m.running = false; },
  cut: (m) => { m.cut = true; },
  join: (m) => { m.cut = false; },
  log: (m, event) => {
    m.snapshot = event.snapshot ?? { index: 0, term: 0 };
    m.entries = (event.entries ?? []).slice(-keptEntries);
  },
  append,
  sync: (m, event) => { m.synced = event.index; },
  commit: (m, event) => { m.committed = event.index; },
  apply: (m, event, state) => {
    m.applied = event.index;
    for (const [index, revision] of Object.entries(event.revisions ?? {})) state.revisions.set(Number(index), revision);
    for (const index of state.revisions.keys()) {
      if (state.revisions.size <= 2 * keptEntries) break;
      state.revisions.delete(index);
    }
  },
  save: (m, event) => { m.saved = event.index; },
  role: (m, event) => {
    // A vote for another member, and the start of an election, restart the timer.
    if (event.vote !== m.vote || event.role !== m.role || event.term !== m.term) m.heard = event.at;
    Object.assign(m, { role: event.role, term: event.term, vote: event.vote, leader: event.leader });
  },
  send: (_, event, state) => {
    state.messages.set(event.message, event);
    if (event.type !== "request") return;
    state.requests.set(event.id, { member: event.to, text: event.text, status: "sent" });
    if (state.requests.size > keptRequests) state.requests.delete(state.requests.keys().next().value);
  },
  unanswered: (_, event, state) => { progress(state, event.id, "unanswered"); },
  delay: (_, event, state) => {
    const message = state.messages.get(event.message);
    if (message) state.messages.set(event.message, { ...message, due: event.due });
  },
  drop: (_, event, state) => { state.messages.delete(event.message); },
  receive,
};

// append adds entries to a log. They replace the member's own entries from the first index on.
function append(m, event, state) {
  const [first] = event.entries;
  if (!first) return;
  const keep = m.entries.findLastIndex((e) => e.index < first.index) + 1;
  for (const entry of m.entries.splice(keep)) {
    const by = event.entries.find((e) => e.index === entry.index);
    if (by?.term !== entry.term) state.losses.push({ member: m.number, entry, by, at: event.at });
  }
  m.entries.push(...event.entries);
  if (m.entries.length > 2 * keptEntries) m.entries.splice(0, m.entries.length - keptEntries);
  m.synced = Math.min(m.synced, first.index - 1);
  state.losses = state.losses.slice(-keptLosses);
}

const fromLeader = ["append", "heartbeat", "state"];

// progress changes the status of a client's request, unless it is no longer kept.
function progress(state, id, status) {
  if (state.requests.has(id)) state.requests.set(id, { ...state.requests.get(id), status });
}

function receive(_, event, state) {
  const message = state.messages.get(event.message);
  state.messages.delete(event.message);
  if (message?.type === "request") progress(state, message.id, "open");
  if (message?.type === "answer") progress(state, message.id, "answered");
  if (!message || !fromLeader.includes(message.type)) return;
  const to = memberOf(state, message.to);
  if (message.term >= to.term) to.heard = event.at;
}

// conflicts returns the indexes at which two members have entries with different terms.
export function conflicts(state, from, to) {
  const found = new Set();
  for (let index = from; index <= to; index++) {
    const terms = new Set([...state.members.values()].map((m) => entryAt(m, index)?.term).filter(Boolean));
    if (terms.size > 1) found.add(index);
  }
  return found;
}

// timer returns how much of a member's election timeout is left, from 1 to 0, or null if the member waits for none. The real timeout is
// random, between one and two election timeouts, so the member may start an election from 0.5 on. If the real timeout is known, it is
// member.timeout.
export function timer(member, time, election) {
  if (!member.running || !["follower", "candidate", "pre-candidate"].includes(member.role)) return null;
  return Math.max(0, 1 - (time - member.heard) / (member.timeout ?? 2 * election));
}
