// Tests of the modules that compute the picture of replication. TestModules runs them in a browser.
import { distinct } from "/format.js";
import { folding, isAutomatic, isRoutine } from "/replication/automatic.js";
import { caption } from "/replication/caption.js";
import { client, Clients } from "/replication/clients.js";
import { apart, geometry } from "/replication/geometry.js";
import { Recording } from "/replication/recording.js";
import { advance } from "/replication/pace.js";
import { apply, conflicts, describe, emptyState, timer } from "/replication/state.js";
import { fate, walk } from "/replication/walk.js";
import { headline } from "/replication/headline.js";

// lostEntry is the recording of a leader that accepts an entry while it is cut off. m2 then leads in term 3, and m1 loses the entry.
function lostEntry() {
  const members = [1, 2, 3], put = (index, term, key) => ({ index, term, kind: "request", text: `put ${key} (1 byte)`, bytes: 20, ids: [key] });
  const first = put(1, 2, "a"), lost = put(2, 2, "lost"), kept = put(2, 3, "kept");
  const events = [
    ...members.flatMap((member) => [
      { at: 0, kind: "start", member }, { at: 0, kind: "log", member, snapshot: { index: 0, term: 0 }, entries: [first] },
      { at: 0, kind: "commit", member, index: 1 }, { at: 0, kind: "apply", member, index: 1, revisions: { 1: 2 } },
      { at: 0, kind: "role", member, role: member === 1 ? "leader" : "follower", term: 2, vote: 1, leader: 1 },
    ]),
    { at: 100, kind: "send", message: 1, due: 120, from: 1, to: 2, type: "heartbeat", term: 2 }, { at: 120, kind: "receive", message: 1 },
    { at: 200, kind: "cut", member: 1 },
    { at: 210, kind: "propose", member: 1, id: "lost", text: lost.text }, { at: 210, kind: "append", member: 1, entries: [lost] }, { at: 211, kind: "sync", member: 1, index: 2 },
    { at: 2000, kind: "role", member: 2, role: "leader", term: 3, vote: 2, leader: 2 },
    { at: 2010, kind: "append", member: 2, entries: [kept] },
    { at: 2010, kind: "send", message: 2, due: 2030, from: 2, to: 3, type: "append", term: 3, entries: [2, 2], commit: 1 },
    { at: 2030, kind: "receive", message: 2 }, { at: 2030, kind: "append", member: 3, entries: [kept] },
    { at: 2050, kind: "commit", member: 2, index: 2 }, { at: 2050, kind: "apply", member: 2, index: 2, revisions: { 2: 3 } },
    { at: 2500, kind: "send", message: 3, due: 2520, from: 1, to: 2, type: "pre-vote", term: 3 }, { at: 2520, kind: "drop", message: 3 },
    { at: 3000, kind: "join", member: 1 },
    { at: 3020, kind: "append", member: 1, entries: [kept] },
  ].map((event, i) => ({ n: i + 1, ...event }));
  const recording = new Recording();
  recording.add({ time: 4000, delay: 20, election: 1000, clock: "1", members: members.map((number) => ({ number, name: `m${number}` })), events });
  return recording;
}

const terms = (state, number) => state.members.get(number).entries.map((e) => e.term).join(" ");

const tests = {
  "a log changes with the time, forwards and backwards"() {
    const r = lostEntry();
    for (const [time, want] of [[0, "2"], [250, "2 2"], [3500, "2 3"], [250, "2 2"], [100, "2"]]) equal(terms(r.at(time), 1), want, `log of m1 at ${time}`);
  },
  "an entry of a cut-off leader is not committed"() {
    equal(lostEntry().at(250).members.get(1).committed, 1);
  },
  "entries with different terms are in conflict until one is replaced"() {
    const r = lostEntry();
    equal([...conflicts(r.at(2500), 1, 5)], [2]);
    equal([...conflicts(r.at(3500), 1, 5)], []);
    equal(r.at(3500).losses.map((l) => [l.member, l.entry.text]), [[1, "put lost (1 byte)"]]);
  },
  "a timer runs down, and a heartbeat restarts it"() {
    const r = lostEntry(), left = (time) => timer(r.at(time).members.get(2), time, r.election);
    equal([left(100), left(120), left(1120)], [0.95, 1, 0.5]);
    equal(timer(r.at(0).members.get(1), 0, r.election), null, "timer of a leader");
  },
  "time slows down while a message is under way"() {
    const r = lostEntry();
    equal(advance(r, 2010, 150, 1500), 2012, "with a message");
    equal(advance(r, 2100, 150, 1500), 2250, "without one");
    equal(advance(r, 1950, 150, 1500), 2010, "before a message");
    equal(advance(r, 2450, 150, 1500), 2600, "with a request for votes that is lost");
    r.add({ ...r, time: 5000, events: [{ n: r.last + 1, at: 4000, kind: "send", message: 9, due: 4220, from: 2, to: 3, type: "append", term: 3, entries: [3, 3] }] });
    equal(advance(r, 4000, 150, 1500), 4022, "with a delayed message");
    equal(advance(r, 4300, 150, 1500), 4450, "with a message that a paused member has not read");
  },
  "stepping goes from message to message, and ignores heartbeats"() {
    const r = lostEntry();
    equal([r.next(0), r.next(2030), r.previous(4000), r.previous(2030)], [2030, undefined, 2030, undefined]);
  },
  "the members' own entries share a thin column, unless they differ"() {
    const own = (index, term = 2) => ({ index, term, kind: "request", text: "publish member m1", kinds: ["ClusterMemberAttrSet"] });
    const put = (index) => ({ index, term: 2, kind: "request", text: "put a (1 byte)", kinds: ["Put"] });
    const state = emptyState(), log = (member, entries) => apply(state, { at: 0, kind: "log", member, snapshot: { index: 4, term: 1 }, entries });
    const columns = () => geometry({ width: 600, scale: 1, members: [1, 2], last: 8, isFolded: folding(state) }).columns.map((c) => [c.first, c.last]);
    log(1, [own(5), own(6), put(7), own(8)]);
    log(2, [own(5), own(6)]);
    equal(columns(), [[2, 2], [3, 3], [4, 4], [5, 6], [7, 7], [8, 8]]);
    log(2, [own(5), own(6, 3)]);
    equal(columns().slice(-4), [[5, 5], [6, 6], [7, 7], [8, 8]], "with a conflict at 6");
    equal([isAutomatic(own(5)), isAutomatic(put(7)), isAutomatic({ index: 9, kind: "empty" })], [true, false, false]);
  },
  "messages about the members' own entries are routine"() {
    const r = lostEntry(), state = r.at(100), send = (type, more) => isRoutine({ type, from: 1, to: 2, ...more }, state);
    equal([send("heartbeat"), send("vote"), send("forward", { kinds: ["Put"] }), send("forward", { kinds: ["Maintenance"] })], [true, false, false, true]);
    equal([send("append", { entries: [1, 1], commit: 1 }), send("append", { commit: 1 }), send("append", { commit: 2 })], [false, true, false]);
  },
  "the labels of messages do not overlap"() {
    const box = { x: 10, width: 30, height: 10 };
    equal(apart([{ ...box, y: 50 }, { ...box, y: 52 }, { ...box, y: 52, x: 60 }, { ...box, y: 48 }], 2).map((b) => b.y), [50, 62, 52, 38]);
  },
  "a candidate's timer restarts with each election"() {
    const state = emptyState(), stand = (at, term) => apply(state, { at, kind: "role", member: 1, role: "candidate", term, vote: 1 });
    apply(state, { at: 0, kind: "start", member: 1 });
    stand(1000, 3);
    stand(2500, 4);
    equal(timer(state.members.get(1), 2500, 1000), 1);
  },
  "a client reaches a member that is cut off"() {
    const r = lostEntry(), state = r.at(250);
    equal([r.isLost({ from: client, to: 1 }, state), r.isLost({ from: 2, to: 1 }, state)], [false, true]);
  },
  "a client's request travels to the member, and the answer back"() {
    const clients = new Clients(), r = new Recording(), put = { index: 2, term: 2, kind: "request", text: "put a (1 byte)", ids: ["x"], kinds: ["Put"] };
    const members = [{ number: 1, name: "m1" }], start = lostEntry().events.slice(0, 5).map((e) => ({ ...e, at: 0 }));
    const propose = { at: 100, kind: "propose", member: 1, id: "x", text: put.text, kinds: put.kinds };
    const answer = (time, events) => ({ time, delay: 20, election: 1000, clock: "1", members, events: events.map((e) => ({ n: clients.last + 1 + events.indexOf(e), ...e })) });
    const add = (...args) => r.add(clients.extend(answer(...args)));
    const seen = (time) => {
      const state = r.at(time);
      return [[...state.requests.values()].map((q) => q.status).join(), [...state.messages.values()].map((m) => m.type).join(), state.members.get(1).entries.length];
    };
    add(100, [...start, propose, { at: 100, kind: "append", member: 1, entries: [put] }]);
    equal([seen(110), seen(r.time)], [["sent", "request", 1], ["open", "", 2]]);
    equal(caption(r.at(110), r), "A client sends m1 the request “put a”.");
    add(130, [{ at: 130, kind: "commit", member: 1, index: 2 }, { at: 130, kind: "apply", member: 1, index: 2, revisions: {} }]);
    equal([r.time, ...seen(150)], [150, "open", "answer", 2]);
    matches(caption(r.at(150), r), /A majority has entry 2, .* “put a” has succeeded/);
    add(200, [{ ...propose, id: "y" }, { at: 200, kind: "end", member: 1 }]);
    equal(seen(r.time), ["answered,unanswered", "", 2]);
    matches(r.story.at(-1).text, /The client gets no answer to “put a”/);
  },
  "the caption says what the messages say"() {
    const r = lostEntry();
    equal(caption(r.at(2020), r), "m2, the leader, has added entry 2 to its log, and sends it to m3.");
    equal(caption(r.at(2040), r), "");
  },
  "short names remain different"() {
    const names = ["users/0001", "users/0002", "configuration", "users/0001/name"];
    equal(names.map(distinct(names, 8)), ["…rs/0001", "…rs/0002", "configu…", "…01/name"]);
  },
  "a removed member disappears when it ends"() {
    const r = lostEntry(), members = r.members.slice(0, 2);
    const names = () => [...r.at(r.time).members.values()].map((m) => m.name);
    r.add({ ...r, members, events: [] });
    equal(names(), ["m1", "m2", "m3"]);
    r.add({ ...r, members, events: [{ n: r.last + 1, at: r.time, kind: "end", member: 3 }] });
    equal(names(), ["m1", "m2"]);
  },
  "the walk of a committed entry ends with its revision, and that of a lost one with its loss"() {
    const r = lostEntry(), name = (n) => `m${n}`;
    equal(walk(r, { index: 2, term: 3 }, name).map((s) => s.step), ["append", "send", "commit", "apply", "send"]);
    equal(walk(r, { index: 2, term: 2 }, name).map((s) => s.step), ["propose", "append", "sync", "lost"]);
    equal(fate(r.at(250), { index: 2, term: 2 }).kind, "open");
    equal(fate(r.at(2500), { index: 2, term: 2 }).kind, "lost");
    const { kind, text } = fate(r.at(3500), { index: 2, term: 2 });
    equal(kind, "lost");
    matches(text, /^Lost: only m1 had this entry\. .* 2 of 3 voters/);
    equal(fate(r.at(3500), { index: 2, term: 3 }).kind, "committed");
  },
  "the headline names the conflict"() {
    const r = lostEntry();
    matches(headline(r.at(0)), /^m1 leads\. .* 2 of 3 voters/);
    matches(headline(r.at(2500)), /entry 2 differently/);
  },
  "the story says why an entry was lost"() {
    matches(lostEntry().story.at(-1).text, /^m1 replaced entry 2 .*No majority/);
  },
  "a saved recording is the same recording"() {
    const r = lostEntry(), copy = new Recording();
    copy.add(JSON.parse(JSON.stringify(r.file("note"))));
    equal(copy.events, r.events);
  },
  "the description of a state leads to the same state"() {
    const state = lostEntry().at(2500), copy = emptyState();
    for (const event of describe(state)) apply(copy, { at: 2500, ...event });
    const members = (s) => [...s.members.values()].map((m) => ({ ...m, heard: 0 }));
    equal(members(copy), members(state));
    equal([...copy.revisions], [...state.revisions]);
  },
};

function equal(got, want, what = "result") {
  if (JSON.stringify(got) !== JSON.stringify(want)) throw new Error(`${what}: ${JSON.stringify(got)}, want ${JSON.stringify(want)}`);
}

function matches(text, pattern) {
  if (!pattern.test(text)) throw new Error(`${JSON.stringify(text)} does not match ${pattern}`);
}

// run returns a line for each test that failed.
export function run() {
  return Object.entries(tests).flatMap(([name, test]) => {
    try {
      test();
      return [];
    } catch (error) {
      return [`${name}: ${error.message}`];
    }
  });
}
