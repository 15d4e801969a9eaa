// The film of a scene about raft: the picture of the view Replication, laid out for a lecture hall.
import { html } from "../ui.js";
import { Clients } from "../replication/clients.js";
import { Picture } from "../replication/picture.js";
import { Recording } from "../replication/recording.js";

const flight = 1500; // how long a message takes on the screen, in ms
const idle = 0.5; // the speed of time while no message is under way

// isAside reports whether a message is no part of any story, so that a dot is enough: the news of a commit, or a member's own read.
const isAside = ({ type, entries }) => type === "append" && !entries || type.startsWith("read");

export function raftFilm({ recording: file, cues }) {
  const recording = new Recording();
  // The client's messages shift the events, and change their numbers.
  recording.add(new Clients().extend({ ...file, events: file.events.map((e) => ({ ...e, original: e.n })) }));
  for (const message of recording.messages.values()) message.routine ||= isAside(message.sent);
  const candidacies = recording.events.filter((e) => e.kind === "role" && e.role === "candidate");
  const timeOf = (number) => recording.events.find((e) => e.original === number).at;
  return {
    cues: cues.map(({ event, from, until }) => ({ from: timeOf(event) + from, until: timeOf(event) + until })),
    advance(time, ms) {
      const state = recording.at(time), to = time + ms * idle;
      if ([...state.messages.values()].some((m) => recording.deservesTime(m, state))) return time + ms * recording.delay / flight;
      return recording.sentBetween(time, to) ?? to;
    },
    picture(time, scale) {
      const state = recording.at(time);
      for (const m of state.members.values()) {
        // The recording knows when a timer will run out, so the ring can be empty at that moment.
        const end = candidacies.find((e) => e.member === m.number && e.at > time)?.at ?? Infinity;
        m.timeout = Math.min(end - m.heard, 2 * recording.election);
        m.unknown = "crashed"; // why it does not run
      }
      return html`<div class="replication" inert><${Picture} ...${{ state, recording, scale }} hall end=${0} /></div><${Symbols} />`;
    },
  };
}

const Symbols = () => html`<ul class="legend-list" aria-label="Symbols">
  <li><i class="open"></i> not committed</li><li><i class="committed"></i> committed</li><li><i class="ring"></i> election timer</li>
  <li><i class="dot"></i> routine message</li><li><b>term</b> number of an election</li></ul>`;
