// Entries, messages and events in words.
import { isAutomatic } from "./automatic.js";
import { entryAt, isHeartbeat } from "./state.js";

const kinds = { empty: "first entry of a new leader", membership: "membership change", batch: "several requests", request: "request" };

// subject returns the word that distinguishes an entry from its neighbours, such as the key of a put.
export function subject(entry) {
  if (entry.kind === "empty") return "leader";
  if (entry.kind === "membership") return "member";
  const [verb, key = ""] = entry.text.split(" ");
  return ["put", "delete", "txn"].includes(verb) && key ? key : verb || "?";
}

export const describeEntry = (entry) => entry.text || kinds[entry.kind] || "entry";

export const range = ([first, last]) => first === last ? `${first}` : `${first}–${last}`;

// briefly returns the text of a request without the size of its value.
export const briefly = (text) => text.replace(/ \(\d+ bytes?\)/g, "");

// shortMessage returns the label of a message in the picture. If the picture is narrow, it has room for a few letters only.
export function shortMessage({ type, entries, reject, commit, index, text }, narrow) {
  if (!narrow) {
    switch (type) {
      case "request": return briefly(text);
      case "answer": return "OK";
      case "append": return entries ? `${entries[0] === entries[1] ? "entry" : "entries"} ${range(entries)}` : `${commit} is committed`;
      case "append-answer": return reject ? "no" : `✓ entry ${index}`;
    }
  }
  switch (type) {
    case "vote": case "pre-vote": return "vote?";
    case "vote-answer": case "pre-vote-answer": return reject ? "no" : "yes";
    case "append": return entries ? range(entries) : `commit ${commit}`;
    case "append-answer": return reject ? "no" : `✓ ${index}`;
    case "state": return "state";
    case "read": case "read-answer": return type === "read" ? "read?" : "read ✓";
    case "timeout-now": return "lead!";
  }
  return type;
}

// longMessage returns the text of a message, as if the sender said it.
export function longMessage({ type, entries, reject, commit, index, term, text }) {
  const many = entries && entries[0] !== entries[1];
  switch (type) {
    case "request": return text;
    case "answer": return "OK";
    case "pre-vote": return `would you vote for me in term ${term}?`;
    case "pre-vote-answer": return reject ? "no, I would not vote for you" : "yes, I would vote for you";
    case "vote": return `vote for me in term ${term}`;
    case "vote-answer": return reject ? "no, I do not vote for you" : `you have my vote in term ${term}`;
    case "append": return entries ? `add ${many ? "entries" : "entry"} ${range(entries)}` : `entries up to ${commit} are committed`;
    case "append-answer": return reject ? "no, my log differs before these entries" : `my log equals yours up to ${index}`;
    case "heartbeat": return "I am still the leader";
    case "heartbeat-answer": return "I am still here";
    case "state": return "here is the whole state, because my log no longer has the entries that you need";
    case "read": return "up to which entry must a read wait?";
    case "read-answer": return `a read must wait for entry ${index}`;
    case "forward": return "a client's request for the leader";
    case "timeout-now": return "start an election now";
  }
  return type;
}

// story returns the sentence about an event, or "" if it does not matter. before is the state before the event.
export function story(event, before, name) {
  const who = name(event.member), member = before.members.get(event.member);
  switch (event.kind) {
    case "start": return `${who} started.`;
    case "end": return `${who} ended.`;
    case "cut": return `${who} was cut off from the others.`;
    case "join": return `${who} is connected again.`;
    case "propose": return isAutomatic(event) ? "" : received(who, event.text);
    case "append": return replaced(event, member, who);
    case "commit": return member?.role === "leader" ? committed(event, member, who) : "";
    case "role": return role(event, member, who, name);
    case "delay": {
      const late = before.messages.get(event.message);
      return late && !isHeartbeat(late) ? `A message from ${name(late.from)} to ${name(late.to)} arrives ${Math.round(event.due - late.due)} ms later: “${longMessage(late)}”.` : "";
    }
    case "unanswered": return `The client gets no answer to “${briefly(event.text)}”.`;
    case "receive": {
      const { type, text } = before.messages.get(event.message) ?? {};
      return type === "answer" ? `The client has the answer to “${briefly(text)}”: OK.` : "";
    }
    case "drop": {
      const lost = before.messages.get(event.message);
      const expected = lost && [lost.from, lost.to].some((n) => before.members.get(n)?.cut || !before.members.get(n)?.running);
      return lost && !expected && !isHeartbeat(lost) ? `A message from ${name(lost.from)} to ${name(lost.to)} was lost: “${longMessage(lost)}”.` : "";
    }
  }
  return "";
}

// received returns the sentence about a request that has reached a member. Only puts are certain to come from a client,
// because members also send requests to each other, for example for maintenance.
export const received = (who, text) => text.startsWith("put ") ? `A client sent ${who} the request “${briefly(text)}”.` : `${who} received the request “${text}”.`;

function committed({ index }, member, who) {
  const isNews = (i) => !entryAt(member, i) || !isAutomatic(entryAt(member, i));
  let first = member.committed + 1, last = index;
  while (first <= last && !isNews(first)) first++;
  while (first <= last && !isNews(last)) last--;
  if (first > last) return "";
  return first === last ? `A majority has entry ${last}, so ${who} has committed it.` : `A majority has the entries ${range([first, last])}, so ${who} has committed them.`;
}

function role({ role, term }, before, who) {
  if (role === before?.role) return "";
  if (role === "leader") return `${who} has the votes of a majority, and leads in term ${term}.`;
  if (role === "pre-candidate") return `${who} has not heard from a leader, and asks whether the others would vote for it.`;
  if (role === "candidate") return `${who} asks for votes in term ${term}.`;
  if (before?.role === "leader") return `${who} no longer leads: ${term > before.term ? `it has heard of term ${term}` : "it does not hear from a majority"}.`;
  return "";
}

function replaced({ entries }, member, who) {
  const first = entries?.[0];
  const lost = first && member?.entries.filter((e) => e.index >= first.index);
  if (!lost?.length) return "";
  return lost.length === 1 ? `${who} replaced entry ${first.index} by that of the new leader. No majority ever had the old one, so it was never committed.`
    : `${who} replaced entries ${first.index} to ${lost.at(-1).index} by those of the new leader. No majority ever had the old ones, so they were never committed.`;
}
