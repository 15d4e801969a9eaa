// The path of one entry: from the client through the logs of a majority into the database file.
import { entryAt } from "./state.js";
import { received } from "./words.js";

// voters returns the members that count towards the majority.
const voters = (state) => [...state.members.values()].filter((m) => m.role !== "learner");
export const quorum = (state) => Math.floor(voters(state).length / 2) + 1;

// walk returns the steps that an entry has taken in a recording: [{ step, text, at }], in the order of time.
export function walk(recording, { index, term }, name) {
  const events = recording.events, has = (e) => e.kind === "append" && e.entries.some((x) => x.index === index && x.term === term);
  const begin = events.findIndex(has);
  if (begin < 0) return [];
  const leader = events[begin].member, entry = events[begin].entries.find((e) => e.index === index);
  const steps = [];
  const add = (step, event, text) => event && steps.push({ step, text, at: event.at });
  const first = (kind, member, from = begin) => events.slice(from).find((e) => e.kind === kind && e.member === member && e.index >= index);

  const asked = events.slice(0, begin).findLast((e) => e.kind === "propose" && entry.ids?.includes(e.id));
  add("propose", asked, asked && received(name(asked.member), asked.text));
  add("append", events[begin], `${name(leader)}, the leader, added it to its log as entry ${index}.`);
  add("sync", first("sync", leader), `The disk of ${name(leader)} has it.`);
  const copies = new Set([leader]);
  for (const e of events.slice(begin + 1)) {
    if (!has(e) || copies.has(e.member)) continue;
    copies.add(e.member);
    add("send", e, `${name(e.member)} added it to its log, too.`);
  }
  const committed = first("commit", leader), replaced = events.slice(begin).find((e) => overwrites(e, leader, index, term));
  if (committed && !(replaced && replaced.n < committed.n)) {
    add("commit", committed, `A majority has it: ${name(leader)} committed it.`);
    const applied = first("apply", leader), revision = applied?.revisions?.[index];
    add("apply", applied, `${name(leader)} applied it${revision ? `, which produced revision ${revision}` : ""}, and answered the client.`);
    add("save", first("save", leader), `The database file of ${name(leader)} contains it.`);
  } else add("lost", replaced, `${name(leader)} replaced it by the entry of another leader.`);
  return steps.sort((a, b) => a.at - b.at);
}

const overwrites = (e, member, index, term) => e.kind === "append" && e.member === member && e.entries[0]?.index <= index && !e.entries.some((x) => x.index === index && x.term === term);

// fate returns whether an entry is committed, lost or still open, with an explanation.
export function fate(state, { index, term }) {
  const members = [...state.members.values()], all = voters(state), needed = quorum(state);
  const has = members.filter((m) => entryAt(m, index)?.term === term);
  const names = has.map((m) => m.name).join(", ");
  if (has.some((m) => m.committed >= index)) return { kind: "committed", text: "Committed: no election can remove it. A new leader needs the votes of a majority, and a member with this entry votes only for members that have it, too." };
  const lost = state.losses.filter((l) => l.entry.index === index && l.entry.term === term);
  if (!has.length && lost.length) {
    const owners = [...new Set(lost.map((l) => state.members.get(l.member)?.name))].join(" and ");
    return { kind: "lost", text: `Lost: only ${owners} had this entry. It would have been committed once ${needed} of ${all.length} voters had it, and only then would the client have got an answer. The others could elect a leader without it, and every member takes over the log of the new leader.` };
  }
  const other = members.find((m) => m.committed >= index && entryAt(m, index) && entryAt(m, index).term !== term);
  if (other) return { kind: "lost", text: `Only ${names} has it. The others have committed another entry with this index, so it will be replaced once ${names} is connected again.` };
  return { kind: "open", text: `Not committed: ${names || "no member"} has it, and ${needed} of ${all.length} voters are needed. A new leader may replace it.` };
}
