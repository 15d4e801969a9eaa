// The moment that the page shows. In slow motion, the picture of replication shows an earlier moment than the answers of the cluster. So that
// no text reveals what the picture has not shown yet, the page keeps each answer until the picture has caught up with it.
import { useEffect, useRef, useState } from "./ui.js";

// reached is the time, on the clock of performance.now, up to which the page may show answers. It is Infinity unless a picture is playing.
let reached = Infinity;
let refresh = null; // gets the latest state of the cluster for the picture; null if there is no picture
let members = new Map(); // by number, as the picture shows them
let waiting = []; // calls of caughtUp: { since, resolve }
const views = new Set();

// follow lets the page show the moment of a picture. ask gets the latest state of the cluster for the picture. follow returns a function that
// ends this.
export function follow(ask) {
  refresh = ask;
  show(performance.now(), new Map());
  return () => {
    refresh = null;
    show(Infinity, new Map());
  };
}

// reach is called for each frame of the picture. The frame shows the members, and everything that happened before a time on the clock of the
// page.
export function reach(time, shown) {
  if (refresh) show(time, shown);
}

function show(time, shown) {
  const standing = (all) => JSON.stringify([...all.values()].map((m) => [m.number, m.running, m.cut, m.role, m.term]));
  if (time === reached && standing(shown) === standing(members)) return;
  reached = time;
  members = new Map([...shown].map(([number, m]) => [number, { ...m }]));
  const ready = waiting.filter((w) => w.since <= reached);
  waiting = waiting.filter((w) => w.since > reached);
  ready.forEach((w) => w.resolve());
  views.forEach((redraw) => redraw({}));
}

// caughtUp waits until the picture shows everything that happened before the call.
export function caughtUp() {
  const since = performance.now();
  if (since <= reached) return Promise.resolve();
  refresh();
  return new Promise((resolve) => { waiting.push({ since, resolve }); });
}

// asShown returns the state of the cluster with the roles that the picture shows.
export function asShown(cluster) {
  if (!cluster || !members.size) return cluster;
  const all = cluster.members.map((m) => {
    const shown = members.get(m.number);
    if (!shown || !m.here) return m;
    if (!shown.running) return { ...m, raft: undefined, state: "exited", cut: shown.cut };
    return { ...m, raft: m.raft && { ...m.raft, role: shown.role }, cut: shown.cut };
  });
  const term = (m) => members.get(m.number)?.term ?? 0;
  const leaders = all.filter((m) => m.raft?.role === "leader").sort((a, b) => term(b) - term(a));
  return { ...cluster, members: all, leader: leaders[0] };
}

const kept = 300; // values, at one per second

// useMoment returns an earlier value of a state that is polled: the value at the moment that the picture shows.
export function useMoment(value) {
  const [, redraw] = useState();
  useEffect(() => {
    views.add(redraw);
    return () => views.delete(redraw);
  }, []);
  const { current: values } = useRef([]);
  if (values.at(-1)?.value !== value) values.push({ since: performance.now(), value });
  // While the picture stands still, forget the values after its moment instead of the older ones.
  if (values.length > kept) values.splice(values.at(-2).since <= reached ? 0 : -2, 1);
  return (values.findLast((v) => v.since <= reached) ?? values[0])?.value;
}
