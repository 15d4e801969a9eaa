// Entries that the members write by themselves, for example to report the progress of maintenance. The picture folds them, so that they do
// not hide the entries of the users.
import { entryAt } from "./state.js";

const kinds = new Set(["ClusterMemberAttrSet", "ClusterVersionSet", "LeaseCheckpoint", "Maintenance", "RetentionSample"]);

// isAutomatic reports whether the members have written an entry by themselves. It also accepts an event "propose", and a message "forward".
export const isAutomatic = (entry) => entry.kinds?.length > 0 && entry.kinds.every((kind) => kinds.has(kind));

// folding returns a function that reports whether the picture folds the entry with an index. The picture never folds an entry that differs
// between two members.
export function folding(state) {
  const members = [...state.members.values()];
  // The first entries contain the founding members. They end with the first entry of the first leader.
  const founding = Math.max(0, ...members.map((m) => m.entries[0]?.index === 1 ? m.entries.find((e) => e.kind === "empty")?.index ?? 0 : 0));
  const lost = new Set(state.losses.filter((l) => !isAutomatic(l.entry)).map((l) => l.entry.index));
  return (index) => {
    const entries = members.map((m) => entryAt(m, index)).filter(Boolean);
    return entries.length > 0 && !lost.has(index) && entries.every((e) => e.term === entries[0].term && (index <= founding || isAutomatic(e)));
  };
}

// isRoutine reports whether a message is of no interest to the users: a heartbeat, or a message that concerns only automatic entries. state
// is the state in which the message is sent.
export function isRoutine(message, state) {
  const { type, entries = [1, 0], commit, index, reject } = message;
  const from = state.members.get(message.from), to = state.members.get(message.to);
  const areAutomatic = (first, last) => {
    for (let i = first; i <= last; i++) {
      const entry = from && entryAt(from, i);
      if (!entry || !isAutomatic(entry)) return false;
    }
    return true;
  };
  switch (type) {
    case "heartbeat": case "heartbeat-answer": return true;
    case "forward": return isAutomatic(message);
    case "append": return areAutomatic(...entries) && areAutomatic((to?.committed ?? 0) + 1, commit);
    case "append-answer": return !reject && areAutomatic((from?.committed ?? 0) + 1, index);
  }
  return false;
}
