// A recording of a cluster: the events that `GET recording` returns, and the state at any time between them.
import { isRoutine } from "./automatic.js";
import { client } from "./clients.js";
import { apply, copyState, describe, emptyState } from "./state.js";
import { story } from "./words.js";

const keptEvents = 100000; // older ones cannot be replayed
const keptSentences = 1000;
const keptAnswers = 1000;

const actions = ["propose", "cut", "join", "start", "end", "drop", "delay"];
const ends = (event) => event.kind === "receive" || event.kind === "drop";

export class Recording {
  events = [];
  messages = new Map(); // by number: { sent, ended, routine }, the events that sent a message, and delivered or lost it
  answers = []; // the answers that were added: { asked, time }, the time of the request on the clock of the page, and the end of the recording
  members = []; // { number, name }
  last = 0; // the number of the newest event
  time = 0; // the end of the recording, in ms of virtual time
  delay = 20; // how long a message usually takes
  election = 1000; // the election timeout
  acted = 0; // the number of the newest event that a user has caused while time was stopped
  clock = ""; // the speed of virtual time, or "held"
  story = []; // the events that matter, in words: { n, at, text }
  #origin = emptyState(); // the state before the first event
  #reached = { state: emptyState(), events: 0 }; // the state that was computed last, and the number of events that led to it
  #newest = emptyState(); // the state after the last event

  // add appends the events of an answer. asked is the time of the request, on the clock of the page.
  add({ events = [], members, time, delay, election, clock }, asked = 0) {
    const stopped = this.clock === "held";
    Object.assign(this, { members, time, delay, election, clock });
    for (const event of events) {
      this.last = event.n;
      this.events.push(event);
      if (stopped && actions.includes(event.kind)) this.acted = event.n;
      // The first events describe the state in which the recording begins.
      const text = event.at > this.start && story(event, this.#newest, (number) => this.name(number));
      if (text) this.story.push({ n: event.n, at: event.at, text });
      apply(this.#newest, event);
      if (event.kind === "send") this.messages.set(event.message, { sent: event, routine: isRoutine(event, this.#newest) });
      else if (ends(event) && this.messages.has(event.message)) this.messages.get(event.message).ended = event;
    }
    this.story = this.story.slice(-keptSentences);
    this.answers = [...this.answers.slice(-keptAnswers), { asked, time }];
    if (this.events.length > keptEvents) this.#forget(keptEvents / 10);
  }

  name(number) { return this.members.find((m) => m.number === number)?.name || `m${number}`; }

  // #forget removes the first n events.
  #forget(n) {
    for (const event of this.events.splice(0, n)) {
      apply(this.#origin, event);
      if (ends(event)) this.messages.delete(event.message);
    }
    this.#reached = { state: copyState(this.#origin), events: 0 };
  }

  // at returns the state at a time. It remains valid until the next call.
  at(time) {
    if (time < this.#reached.state.time) this.#reached = { state: copyState(this.#origin), events: 0 };
    const reached = this.#reached;
    while (this.events[reached.events]?.at <= time) apply(reached.state, this.events[reached.events++]);
    reached.state.time = time;
    for (const member of reached.state.members.values()) {
      member.name = this.name(member.number);
      const removed = !this.members.some((m) => m.number === member.number);
      if (removed && !member.running) reached.state.members.delete(member.number);
    }
    return reached.state;
  }

  get start() { return this.events[0]?.at ?? 0; }

  // shownSince returns a time on the clock of the page. The picture at a time of the recording shows everything that has happened until
  // then, apart from routine.
  shownSince(time) {
    const state = this.at(time), busy = [...state.messages.values()].some((m) => this.deservesTime(m, state));
    const next = [this.sentBetween(time, this.time), this.story.find((s) => s.at > time)?.at].filter((at) => at !== undefined);
    const until = busy ? time : Math.min(...next); // nothing happens before that
    return this.answers.findLast((a) => a.time <= time || a.time < until)?.asked ?? 0;
  }

  // next returns the time at which the first message after a time arrives, or undefined if there is none. Routine does not count.
  next(time) { return this.events.slice(this.#after(time)).find((e) => this.#arrives(e))?.at; }
  // previous returns the time at which the last message before a time arrived, or undefined if there is none. Routine does not count.
  previous(time) { return this.events.slice(0, this.#after(time)).findLast((e) => e.at < time && this.#arrives(e))?.at; }

  // sentBetween returns the time of the first message for which the picture should slow down, if one is sent after `from` and not later
  // than `to`.
  sentBetween(from, to) {
    const state = this.at(from);
    return this.events.slice(this.#after(from), this.#after(to)).find((e) => e.kind === "send" && this.deservesTime(e, state))?.at;
  }

  // deservesTime reports whether the picture should slow down for a message. It does not slow down for routine, nor for the vote requests
  // that a member repeats while it is cut off, nor for a message that waits for a paused member.
  deservesTime(sent, state) {
    return !this.isRoutine(sent) && this.arrival(sent) > state.time && !(sent.type.endsWith("vote") && this.isLost(sent, state));
  }

  isRoutine(sent) { return this.messages.get(sent.message)?.routine ?? false; }

  #arrives({ kind, message }) {
    return kind === "receive" && this.messages.has(message) && !this.messages.get(message).routine;
  }

  // #after returns the position of the first event after a time.
  #after(time) {
    let low = 0, high = this.events.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.events[middle].at <= time) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  // arrival returns the time at which a message arrives.
  arrival(sent) { return this.messages.get(sent.message)?.ended?.at ?? sent.due; }

  // progress returns how far a message has come, from 0 to 1.
  progress(sent, time) {
    const arrival = this.arrival(sent);
    return arrival > sent.at ? Math.min(1, (time - sent.at) / (arrival - sent.at)) : 1;
  }

  // isLost reports whether a message under way will not arrive.
  isLost(sent, state) {
    const isBetweenMembers = sent.from !== client && sent.to !== client; // clients still reach a member that is cut off
    const away = (number) => number !== client && (isBetweenMembers && state.members.get(number)?.cut || !state.members.get(number)?.running);
    return this.messages.get(sent.message)?.ended?.kind === "drop" || away(sent.from) || away(sent.to);
  }

  // isStopped reports whether a message that will not arrive has come half of the way, where the picture stops it.
  isStopped(sent, state) { return this.isLost(sent, state) && this.progress(sent, state.time) >= 0.5; }

  hasArrived(sent) { return Boolean(this.messages.get(sent.message)?.ended); }

  // file returns the recording in the format of `GET recording`. It begins with the state before the first event that is kept.
  file(note) {
    const { time, delay, election, members } = this;
    const before = describe(this.#origin).map((event) => ({ ...event, at: this.start }));
    const events = [...before, ...this.events].map((event, i) => ({ ...event, n: i + 1 }));
    return { note, time, clock: "held", delay, election, first: 1, last: events.length, members, events };
  }
}
