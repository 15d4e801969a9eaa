// What happens in the picture at a moment, in one or two sentences. They describe the messages under way, so they cannot say more than the picture
// shows.
import { list } from "../format.js";
import { entryAt } from "./state.js";
import { briefly, range } from "./words.js";

// Each kind of message has a function that returns the sentence for the messages of this kind that are under way. If there are several kinds, the
// first one counts. m is one of the messages, from and to are the names of the senders and receivers, and many is whether there are several senders.
const sentences = {
  answer: ({ m, from, state }) => `A majority has entry ${m.index}, so it is committed. ${from} answers the client: “${briefly(m.text)}” has succeeded.`,
  request: ({ m, to }) => `A client sends ${to} the request “${briefly(m.text)}”.`,
  state: ({ from, to }) => `${from} no longer has the entries that ${to} needs, so it sends its whole state.`,
  "timeout-now": ({ from, to }) => `${from} asks ${to} to take over as the leader.`,
  vote: ({ m, from }) => `${from} wants to lead. It asks the others for their votes in term ${m.term}.`,
  "vote-answer": ({ m, from, to, many }) => m.reject ? `${from} ${many ? "do" : "does"} not vote for ${to}.` : `${from} ${many ? "vote" : "votes"} for ${to}.`,
  "pre-vote": ({ from }) => `${from} does not hear from a leader. It asks whether the others would vote for it.`,
  "pre-vote-answer": ({ m, from, to }) => `${from} would ${m.reject ? "not " : ""}vote for ${to}.`,
  forward: ({ from, to }) => `${from} does not lead, so it passes the request on to ${to}, the leader.`,
  append: ({ m, from, to, state }) => entryAt(state.members.get(m.from), m.entries[0])?.kind === "empty" ? `${from} leads now. It sends its first entry, which is empty, to ${to}.`
    : `${from}, the leader, has added ${entries(m.entries)} to its log, and sends ${m.entries[0] === m.entries[1] ? "it" : "them"} to ${to}.`,
  reject: ({ from, to }) => `The log of ${from} differs before this entry. So ${to} must send earlier ones, too.`,
  "append-answer": ({ m, from, to, many }) => `${from} ${many ? "have" : "has"} entry ${m.index}, too, and ${many ? "tell" : "tells"} ${to}.`,
  commit: ({ m, from, to }) => `${from} tells ${to} that entry ${m.commit} is committed.`,
  read: ({ from, to }) => `${from} wants to read. It asks ${to}, the leader, which entries it needs for this.`,
  "read-answer": ({ m, from, to }) => `${from} answers that ${to} needs the entries up to ${m.index}.`,
};

const entries = ([first, last]) => `${first === last ? "entry" : "entries"} ${range([first, last])}`;
const kindOf = (m) => m.type === "append" && !m.entries ? "commit" : m.type === "append-answer" && m.reject ? "reject" : m.type;

// caption returns the text for a state of the recording, or "" if no message is under way, apart from routine.
export function caption(state, recording) {
  const all = [...state.messages.values()].filter((m) => recording.deservesTime(m, state));
  const kind = Object.keys(sentences).find((k) => all.some((m) => kindOf(m) === k));
  if (!kind) return "";
  const stops = (m) => recording.isLost(m, state) && recording.isStopped(m, state);
  const same = all.filter((m) => kindOf(m) === kind), arriving = same.filter((m) => !recording.isLost(m, state));
  // Messages about something else, such as another entry, have their own sentence.
  const group = (arriving.length ? arriving : same).filter((m, _, [first]) => [m.reject, m.term, m.index, m.commit].join() === [first.reject, first.term, first.index, first.commit].join());
  const names = (numbers) => list([...new Set(numbers)].sort((a, b) => a - b).map((n) => recording.name(n)));
  const from = group.map((m) => m.from), many = new Set(from).size > 1;
  const text = sentences[kind]({ m: group[0], from: names(from), to: names(group.map((m) => m.to)), many, state });
  return text + (group.every(stops) ? ` ${group.length > 1 ? "These messages do" : "This message does"} not arrive.` : "");
}
